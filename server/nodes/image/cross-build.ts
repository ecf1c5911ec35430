import { AppError } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { installHint } from "../../base/os/system-packages.ts";
import { hostArchitecture, type ImageArchitecture } from "../../state/model/image-architecture.ts";
import type { Mirrors } from "../../state/model/mirrors.ts";
import { pinnedNode } from "../../paths.ts";
import { missingCrossPackages } from "../../state/host/cross-compiler.ts";
import { checkEmulation, missingEmulationPackages } from "./emulation.ts";
import { downloadedNode, inspectNodeBinary, pinnedNodePackage } from "./node-binary.ts";
import { downloadNode } from "./node-download.ts";
import type { BuildProgress } from "./progress.ts";

// Prepares the head for creating an image version of another architecture than its own.

type Target = { architecture: ImageArchitecture; nodeBinary: string };

type Preparation = Target & {
  environment: Readonly<Record<string, string | undefined>>;
  signal: AbortSignal;
  log: Log;
  mirrors?: Mirrors;
  onProgress?: (progress: BuildProgress) => void;
};

/** Replaces the head's own Node with the pinned Node of the image's architecture, which need not be downloaded yet. */
export function withNodeFor<Options extends Target>(options: Options): Options {
  const { architecture, nodeBinary } = options;
  const isOwn = architecture !== hostArchitecture && nodeBinary === pinnedNode;
  return isOwn ? { ...options, nodeBinary: downloadedNode(architecture) } : options;
}

/**
 * Checks that the head can run the image's programs, downloads Node for them, and returns the options with that Node.
 * @throws AppError "environment" that names every missing package
 */
export async function prepareArchitecture<Options extends Preparation>(given: Options): Promise<Options> {
  const options = withNodeFor(given);
  const { architecture, nodeBinary, environment, log, onProgress } = options;
  if (architecture === hostArchitecture) return options;
  if (nodeBinary !== downloadedNode(architecture)) await inspectNodeBinary(nodeBinary, architecture);
  const searchPath = environment["PATH"] ?? "/usr/sbin:/usr/bin:/sbin:/bin";
  const forBuild = await missingEmulationPackages(architecture, searchPath);
  const missing = [...forBuild, ...(await missingCrossPackages(architecture))];
  const hint = `${installHint(...missing)}    (or: provision setup --architecture ${architecture})`;
  if (forBuild.length > 0) {
    throw new AppError(
      "environment",
      `the head lacks packages for ${architecture} images: ${missing.join(", ")}`,
      { hint },
    );
  }
  // The image does not contain mexec, so the compiler can be installed after the build.
  if (missing.length > 0)
    log.warn({}, `${architecture} nodes cannot run jobs until the head can compile mexec for them; ${hint}`);
  await checkEmulation(architecture, searchPath);
  if (nodeBinary === downloadedNode(architecture)) {
    const onStart = (): void =>
      onProgress?.({ phase: `downloading Node.js for ${architecture}`, percent: 0 });
    await downloadNode(nodeBinary, pinnedNodePackage(architecture), { ...options, onStart });
  }
  return options;
}
