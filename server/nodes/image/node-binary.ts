import { closeSync, openSync, readSync } from "node:fs";
import { naturalOrder } from "../../../common/natural-order.ts";
import { AppError, messageOf } from "../../base/lib/errors.ts";
import {
  architectureNames,
  type ImageArchitecture,
  imageArchitectures,
} from "../../state/model/image-architecture.ts";
import { execa } from "../../base/os/execa.ts";
import { fileDigest } from "./inputs.ts";
import type { NodePackage } from "./node-download.ts";

/** What is known of the Node runtime that goes into an image. */
export type NodeBinary = { sha256: string; version?: string };

/** The SHA-256 of `bin/node` in the npm packages that package.json pins. A test keeps both in step. */
const pinnedDigests: Readonly<Record<ImageArchitecture, string>> = {
  amd64: "6ed25b3b5f44fc7cc4802bd4e71535b0a55a0b693f4d60c7f134b0ee06042a33",
  arm64: "62ef2e996f2243b00e542354359321a1fad6325906847ae49f6df1db3c2b5f5b",
};
export const pinnedVersion = "26.15.1";

/** Returns true if an image's Node.js is older than the one that this release brings. */
export function isOldNode({ version }: { version?: string | undefined }): boolean {
  return version !== undefined && naturalOrder(version, `v${pinnedVersion}`) < 0;
}

export function pinnedNodePackage(architecture: ImageArchitecture): NodePackage {
  const name = `node-linux-${architectureNames[architecture].node}`;
  return { name, version: pinnedVersion, sha256: pinnedDigests[architecture] };
}

/** Returns where the head caches the pinned Node of another architecture. */
export function downloadedNode(architecture: ImageArchitecture): string {
  return `/var/cache/provision/node/${pinnedVersion}-${architecture}`;
}

/** Looks at the binary; throws when it cannot run in an image of that architecture. */
export async function inspectNodeBinary(file: string, architecture: ImageArchitecture): Promise<NodeBinary> {
  // Its digest is known, so a dry run needs no download. A build has verified the file before.
  if (file === downloadedNode(architecture))
    return { sha256: pinnedDigests[architecture], version: `v${pinnedVersion}` };
  const found = programArchitecture(file);
  if (found !== architecture) {
    throw new AppError(
      "invalid",
      `${file} is not an ${architecture} executable${found === undefined ? "" : `; it is built for ${found}`}`,
      {
        hint: `--node-binary with the path of a Node.js 26 binary for ${architecture}`,
      },
    );
  }
  const sha256 = await fileDigest(file);
  // One for another architecture cannot be asked.
  const result = await execa(file, ["--version"], { reject: false, timeout: 10_000, stdin: "ignore" });
  const version = result.failed ? undefined : result.stdout.trim();
  return version === undefined ? { sha256 } : { sha256, version };
}

/** Returns the architecture of an executable file, or undefined if it is not an ELF file for one of ours. */
export function programArchitecture(file: string): ImageArchitecture | undefined {
  return elfArchitecture(header(file));
}

/** e_machine of an ELF file's header (elf(5)); undefined for anything that is none, or of another kind. */
export function elfArchitecture(bytes: Uint8Array): ImageArchitecture | undefined {
  const magic = [0x7f, 0x45, 0x4c, 0x46];
  if (bytes.length < headerBytes || magic.some((byte, index) => bytes[index] !== byte)) return undefined;
  const machine = (bytes[18] ?? 0) | ((bytes[19] ?? 0) << 8); // little-endian, as both are
  return imageArchitectures.find((each) => architectureNames[each].elfMachine === machine);
}

const headerBytes = 20;

function header(file: string): Uint8Array {
  const bytes = new Uint8Array(headerBytes);
  try {
    const fd = openSync(file, "r");
    try {
      return bytes.subarray(0, readSync(fd, bytes));
    } finally {
      closeSync(fd);
    }
  } catch (error) {
    throw new AppError("environment", `cannot read the Node.js binary: ${messageOf(error)}`, {
      cause: error,
    });
  }
}
