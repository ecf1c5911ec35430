import { existsSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { foldNames } from "../../../common/fold-names.ts";
import { loaderImage, nodeImagePackage } from "../../state/model/arch.ts";
import { hostArchitecture } from "../../state/model/image-architecture.ts";
import { imageNameOf } from "../../state/model/image-reference.ts";
import {
  type ImageCatalog,
  type ImageUsers,
  type ImageVersion,
  newestFirst,
  referenceOf,
} from "../../state/model/image.ts";
import type { ImageResponse, outdatedReasons } from "../../state/model/responses/images.ts";
import { ancestryOf, buildDayOf, originOf } from "./ancestry.ts";
import { usersText } from "./library.ts";
import { isOldNode, pinnedVersion } from "./node-binary.ts";
import { packageManagerOf } from "./packages.ts";
import { manifestOf } from "./versions.ts";

/** With a `maxAgeDays` of 0, no version is too old. */
type Context = { catalog: ImageCatalog; nowMs: number; maxAgeDays: number };

type UpdateReason = { reason: (typeof outdatedReasons)[number]; text: string };

const dayMs = 86_400_000;

/** Returns the age of a version's packages and why it needs an update, if the version is in use. */
export function updateStatus(
  image: ImageVersion,
  users: ImageUsers,
  context: Context,
): Pick<ImageResponse, "packagesAtMs" | "outdated"> {
  if (usersText(users).length === 0) return {};
  const { packagesAtMs } = ancestryOf(image, context.catalog);
  // Slurm's controller does not run Node.js.
  const hasNodes = usersText({ ...users, slurm: false }).length > 0;
  const reasons = updateReasonsOf(image, context).filter(({ reason }) => hasNodes || reason !== "old-nodejs");
  if (reasons.length === 0) return { packagesAtMs };
  return {
    packagesAtMs,
    outdated: {
      reasons: reasons.map(({ reason }) => reason),
      message: `image ${referenceOf(image)} is in use, but ${reasons.map(({ text }) => text).join(", and ")}`,
      hint: nextStep(image, users, context),
    },
  };
}

function updateReasonsOf(image: ImageVersion, { catalog, nowMs, maxAgeDays }: Context): UpdateReason[] {
  const reasons: UpdateReason[] = [];
  const days = Math.floor((nowMs - ancestryOf(image, catalog).packagesAtMs) / dayMs);
  if (maxAgeDays > 0 && days > maxAgeDays)
    reasons.push({ reason: "old", text: `its packages are ${days} days old` });
  const newer = newerBase(image, catalog, []);
  if (newer !== undefined)
    reasons.push({
      reason: "behind-base",
      text: `it is behind its base, which is now ${referenceOf(newer)}`,
    });
  const node = manifestOf(image)?.node;
  if (node !== undefined && isOldNode(node))
    reasons.push({
      reason: "old-nodejs",
      text: `its agent runs as root on Node.js ${node.version} instead of v${pinnedVersion}`,
    });
  return reasons;
}

/** Returns the version that has replaced the image's base, or a base of that base. */
function newerBase(
  image: ImageVersion,
  catalog: ImageCatalog,
  visited: readonly string[],
): ImageVersion | undefined {
  const { base } = ancestryOf(image, catalog);
  if (base === undefined || visited.includes(base.reference)) return undefined;
  const used = catalog.find(base.reference);
  // An image with added packages is built on an untagged version of itself.
  const selected =
    imageNameOf(base.from) === image.name ? undefined : catalog.find(base.from, image.architecture);
  if (selected !== undefined && used === undefined) {
    const removedUntilMs = Math.min(image.builtAtMs, (buildDayOf(base.reference) ?? Infinity) + dayMs);
    return selected.builtAtMs > removedUntilMs ? selected : undefined;
  }
  if (used === undefined) return undefined;
  if (selected !== undefined && newestFirst(selected, used) < 0 && !isEmptyUpdate(used, selected))
    return selected;
  return newerBase(used, catalog, [...visited, base.reference]);
}

/** The update of each image rebuilds a shared base. If that changes nothing, the other images have not fallen behind. */
function isEmptyUpdate(before: ImageVersion, after: ImageVersion): boolean {
  const [old, fresh] = [manifestOf(before), manifestOf(after)];
  return (
    fresh?.isUpdate === true &&
    before.kernelVersion === after.kernelVersion &&
    isDeepStrictEqual(old?.packages, fresh.packages)
  );
}

/** Returns the step that the update has reached: the build, the promotion, or moving the version's users. */
function nextStep(image: ImageVersion, users: ImageUsers, context: Context): string {
  const { name, architecture, tags } = image;
  const isSelected = users.site || users.groups.length + users.nodes.length > 0;
  if (!isSelected && users.running.length > 0)
    return `provision reboot '${foldNames(users.running)}' --batch 10%`;
  const fresh = context.catalog
    .list()
    .filter((each) => each.name === name && each.architecture === architecture && each.tags.length > 0)
    .find((each) => updateReasonsOf(each, context).length === 0);
  if (!isSelected && (fresh?.current === true || !image.current)) return "provision slurm upgrade";
  if (fresh === undefined) return buildStep(image);
  if (tags.length === 0)
    return `select ${referenceOf(fresh)} instead (provision list-images shows the users)`;
  return `test ${referenceOf(fresh)}, then: provision promote-image ${referenceOf(fresh)}${image.current ? "" : ` --tag ${tags[0]}`}`;
}

function buildStep(image: ImageVersion): string {
  const { name, architecture } = image;
  if (originOf(image) !== "build" && packageManagerOf(image.root) === "none")
    return `import or build ${name} again, and repeat any changes that were made to it`;
  const build = `provision build-image ${name} --update --tag canary`;
  if (architecture !== hostArchitecture) return `${build} --architecture ${architecture}`;
  const isPackaged =
    name === loaderImage.name && image.source === undefined && existsSync(nodeImagePackage.file);
  return isPackaged
    ? `${build}; without a mirror, upgrade ${nodeImagePackage.name} and run provision import-image ${name} ${nodeImagePackage.file} --tag canary`
    : build;
}
