// This module checks what a head needs from its own machine, because no copy can provide it.
import { hash } from "node:crypto";
import { existsSync } from "node:fs";
import { firstRegularId } from "../../../common/accounts.ts";
import type { Config } from "../../state/config/config.ts";
import type { PairProblem } from "../../state/model/responses/heads.ts";
import { readOrEmpty } from "../../base/os/files.ts";
import { isOnSharedStorage } from "../../base/os/shared-storage.ts";

/** Returns the configured directories that this machine lacks, or has not mounted from their file server. */
export function directoryProblems(config: Config, mountinfo?: string): PairProblem[] {
  const { loaderDirectory, raspberryPiDirectory, sharedDirectory, sharedSource, exports } = config;
  const directories = [
    ...(sharedDirectory === undefined ? [] : [{ path: sharedDirectory, source: sharedSource }]),
    ...exports,
  ];
  const unmounted = directories.filter(
    ({ path, source }) => source !== undefined && !isOnSharedStorage(path, mountinfo),
  );
  // A file server that does not respond would block the head, so its directories are not touched.
  const missing = [
    // A head with the node image package lacks the default directory. The loaders themselves are compared file by file.
    loaderDirectory === "/usr/lib/ipxe" ? [] : loaderDirectory,
    raspberryPiDirectory ?? [],
    exports.flatMap(({ path, source }) => (source ? [] : path)),
  ]
    .flat()
    .filter((path) => !isOnSharedStorage(path, mountinfo) && !existsSync(path));
  return [
    ...missing.map((path) => ({
      message: `${path} does not exist`,
      hint: "create it, or copy it from the other head",
      blocks: true,
    })),
    ...unmounted.map(({ path, source }) => ({
      message: `${path} is not mounted, so jobs that start on the head do not see the nodes' files`,
      hint: `add "${source} ${path} nfs defaults 0 0" to /etc/fstab, and mount it`,
      blocks: false,
    })),
  ];
}

/** Returns a digest of the regular users and groups in the machine's files. Nodes get those of whichever head is active. */
export function localAccountsDigest(): string {
  const regular = (file: string, fields: number[]): string[] =>
    readOrEmpty(file)
      .split("\n")
      .map((line) => line.split(":"))
      .filter(([, , id]) => Number(id) >= firstRegularId)
      .map((row) => fields.map((at) => row[at]?.split(",").toSorted().join()).join(":"))
      .toSorted();
  return hash(
    "sha256",
    JSON.stringify([regular("/etc/passwd", [0, 2, 3]), regular("/etc/group", [0, 2, 3])]),
  );
}
