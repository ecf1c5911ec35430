import { existsSync } from "node:fs";
import { messageOf } from "../../../base/lib/errors.ts";
import type { Config } from "../../../state/config/config.ts";
import { loaderImage, nodeImagePackage } from "../../../state/model/arch.ts";
import { hostArchitecture } from "../../../state/model/image-architecture.ts";
import { currentTag } from "../../../state/model/image-reference.ts";
import type { Run } from "../../run.ts";

/**
 * Imports the image of the node image package, if that is installed, and returns the lines that report it. The configuration
 * is already written and valid, so a failure is only a warning.
 */
export async function importPackagedImage(run: Run, { imageStore }: Config): Promise<string[]> {
  const { file } = nodeImagePackage;
  if (!existsSync(file)) return [];
  const { name } = loaderImage;
  const { importImageFile } = await import("../images/import-file.ts");
  try {
    const target = {
      name,
      store: imageStore,
      architecture: hostArchitecture,
      tag: currentTag,
      keepTag: true,
    };
    return (await importImageFile(run, { ...target, file, environment: run.context.env })).lines;
  } catch (error) {
    run.terminal.err(`provision: warning: the node image was not imported: ${messageOf(error)}`);
    run.terminal.err(`try: provision import-image ${name} ${file} --keep-tag`);
    return [];
  }
}
