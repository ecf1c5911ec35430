import {
  hostArchitecture,
  type ImageArchitecture,
  imageArchitectures,
} from "../../state/model/image-architecture.ts";
import type { ImageVersion } from "../../state/model/image.ts";
import { type Check, ok, warn } from "../../state/model/check.ts";

/** Checks the packages for nodes of another architecture than the head's. They are optional until the store has an image for it. */
export async function architectureChecks(
  images: readonly ImageVersion[],
  searchPath: string,
): Promise<Check[]> {
  const { missingEmulationPackages } = await import("../../nodes/image/emulation.ts");
  const { missingCrossPackages } = await import("../../state/host/cross-compiler.ts");
  const check = async (architecture: ImageArchitecture): Promise<Check> => {
    const name = `${architecture} nodes`;
    const emulation = await missingEmulationPackages(architecture, searchPath);
    const missing = [...emulation, ...(await missingCrossPackages(architecture))].join(", ");
    const fix = `provision setup --architecture ${architecture}`;
    if (missing === "") return ok(name, "the packages for their images and their mexec are installed");
    return images.some((image) => image.architecture === architecture)
      ? warn(name, `not installed: ${missing}; needed to build their images and their mexec`, fix)
      : ok(name, `optional; ${fix} installs ${missing}`);
  };
  return await Promise.all(imageArchitectures.filter((each) => each !== hostArchitecture).map(check));
}
