import { messageOf } from "../../base/lib/errors.ts";
import { type ImageVersion, referenceOf } from "../../state/model/image.ts";
import { ancestryOf } from "./ancestry.ts";
import { comparePackages, type PackageChanges } from "./package-changes.ts";
import { packageFormatOf, type QueryOptions } from "./packages.ts";
import { createImageCatalog } from "./versions.ts";

/** Compares the result of a build with the version that it is to replace. The notes name what the result lacks. */
export async function compareWithFormer(
  former: ImageVersion | undefined,
  result: ImageVersion,
  options: QueryOptions & { store: string },
): Promise<{ changes?: PackageChanges; notes: string[] }> {
  if (former === undefined || former.version === result.version) return { notes: [] };
  const catalog = createImageCatalog(options.store);
  const [before, after] = [ancestryOf(former, catalog), ancestryOf(result, catalog)];
  const notes: string[] = [];
  if (after.packagesAtMs < before.packagesAtMs) {
    notes.push(
      `${referenceOf(result)} has older packages than ${referenceOf(former)}; for the latest, build it with --update`,
    );
  }
  if (packageFormatOf(result.root) === undefined) return { notes };
  try {
    return { changes: await comparePackages(former, result, options), notes };
  } catch (error) {
    // The build has succeeded, and its tag has moved.
    return { notes: [...notes, messageOf(error)] };
  }
}
