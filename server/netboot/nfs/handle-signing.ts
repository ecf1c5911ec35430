import { createHash, randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { AppError, messageOf } from "../../base/lib/errors.ts";
import { execa } from "../../base/os/execa.ts";
import { replaceFile, replaceWithAsync } from "../../base/os/files.ts";
import type { SupervisorStatus } from "../../base/os/supervisor.ts";
import { prebuiltHandleSigner, templateDirectory } from "../../paths.ts";
import type { NfsExports } from "./exports.ts";
import { isOwnFileSystem } from "./mounts.ts";

/** Both are compiled into the one library that is preloaded into Ganesha. */
const sources = ["sign-handles.c", "node-groups.c"].map((name) =>
  path.join(templateDirectory("ganesha"), name),
);
const keyName = "handle-key";
const libraryPrefix = "sign-handles-";

/** Compiles the library that signs Ganesha's file handles. @throws AppError "environment" */
export async function compileHandleSigner(library: string): Promise<void> {
  try {
    await execa("cc", [
      "-std=c11",
      "-O2",
      "-shared",
      "-fPIC",
      "-s",
      "-Wl,-z,relro,-z,now",
      "-o",
      library,
      ...sources,
      "-ldl",
    ]);
  } catch (error) {
    throw new AppError(
      "environment",
      `cannot compile the library that signs NFS file handles: ${messageOf(error)}`,
      {
        hint: "provision setup",
        cause: error,
      },
    );
  }
}

/** Returns true if Ganesha has issued signed file handles from this directory, so that it must continue to. */
function hasHandleKey(directory: string): boolean {
  return existsSync(path.join(directory, keyName));
}

/**
 * Puts the library and its key into `directory`. Returns the environment for a Ganesha that
 * runs in `directory`. The library's path is relative because LD_PRELOAD cannot contain spaces or colons.
 * @throws AppError "environment" if the library cannot be compiled
 */
export async function prepareHandleSigning(
  directory: string,
  exports: NfsExports,
): Promise<Record<string, string>> {
  const hash = createHash("sha256");
  for (const file of prebuiltHandleSigner === undefined ? sources : [prebuiltHandleSigner])
    hash.update(readFileSync(file));
  const name = `${libraryPrefix}${hash.digest("hex").slice(0, 16)}.so`;
  const library = path.join(directory, name);
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  if (!existsSync(library)) {
    if (prebuiltHandleSigner === undefined) await replaceWithAsync(library, compileHandleSigner);
    else replaceFile(library, readFileSync(prebuiltHandleSigner));
  }
  if (!hasHandleKey(directory)) replaceFile(path.join(directory, keyName), randomBytes(16), { mode: 0o600 });
  return {
    LD_PRELOAD: `./${name}`,
    PROVISION_HANDLE_KEY: keyName,
    PROVISION_EXPORTS: exports.directories.map((each) => each.path).join(":"),
  };
}

/** Returns true if the Ganesha in `directory` has loaded the library. The dynamic linker skips one that it cannot load. */
function signsHandles(pid: number, directory: string): boolean {
  try {
    return readFileSync(`/proc/${pid}/maps`, "utf8").includes(`/${libraryPrefix}`);
  } catch {
    // Reading the maps needs CAP_SYS_PTRACE, which the systemd service does not have.
    return hasHandleKey(directory);
  }
}

/**
 * Returns the environment that makes Ganesha sign its file handles, or an empty one if running nodes have unsigned ones.
 * @throws AppError if it cannot sign them, and a guessed handle could leave the exports
 */
export async function ganeshaEnvironment(
  directory: string,
  exports: NfsExports,
  isInUse: boolean,
): Promise<Record<string, string>> {
  if (hasHandleKey(directory)) return await prepareHandleSigning(directory, exports);
  if (isInUse) return {};
  return await prepareHandleSigning(directory, exports).catch((error: unknown) => {
    if (needsSignatures(exports)) throw error;
    return {};
  });
}

function needsSignatures({ directories }: NfsExports): boolean {
  return directories.some((each) => !isOwnFileSystem(each.path));
}

/** Returns true if a guessed file handle can reach files outside the exports of a running Ganesha. */
export function isUnconfined(
  { state, pid }: SupervisorStatus,
  exports: NfsExports,
  directory: string,
): boolean {
  return (
    state === "running" && pid !== undefined && !signsHandles(pid, directory) && needsSignatures(exports)
  );
}
