import { createHash } from "node:crypto";
import { mkdirSync } from "node:fs";
import net from "node:net";
import path from "node:path";
import { AppError, errnoOf } from "../../base/lib/errors.ts";
import { ownerOfPort } from "../../base/net/port-owner.ts";
import { readOrEmpty, replaceFile } from "../../base/os/files.ts";
import type { Explanation } from "../../state/model/explanation.ts";
import type { NfsBackend } from "./backend.ts";
import type { NfsClients } from "./clients.ts";
import { type NfsExports, withRoots } from "./exports.ts";
import { ganeshaConfig } from "./ganesha-config.ts";

/** Returns the path of Ganesha's configuration. The file exists if Ganesha was the last server that the head ran. */
export function ganeshaConfigFile(directory: string): string {
  return path.join(directory, "ganesha.conf");
}

/** Returns the directory in which Ganesha records the clients that may reclaim their locks after a restart. */
export function recoveryDirectory(directory: string): string {
  return path.join(directory, "recovery");
}

/** NFS-Ganesha, in the foreground. Everything it writes lies in `directory`. */
export function ganeshaBackend(options: {
  program: string;
  release?: number;
  managesGroups?: boolean;
  /** Set if the head mounts what it exports. A Ganesha in another mount namespace would not see that, and is restarted. */
  mountNamespace?: string | undefined;
  exports: NfsExports;
  clients: () => NfsClients;
  directory: string;
  env: Readonly<Record<string, string>>;
}): NfsBackend {
  const { program, exports, clients, directory, env } = options;
  const files = {
    config: ganeshaConfigFile(directory),
    log: path.join(directory, "ganesha.log"),
    pid: path.join(directory, "ganesha.pid"),
    recovery: recoveryDirectory(directory),
  };
  const render = ({ subnets, roots = [] }: Omit<NfsClients, "connections">): string =>
    ganeshaConfig(withRoots(exports, roots), subnets, files.recovery, options);
  let applied: NfsClients | undefined;
  const writeConfig = (current: NfsClients): void =>
    replaceFile(files.config, render(current), { mode: 0o600 });
  return {
    name: "ganesha",
    command: { file: program, args: ["-F", "-f", files.config, "-L", files.log, "-p", files.pid] },
    context: { cwd: directory, env },
    digest: createHash("sha256")
      .update(render({ subnets: [] }))
      .update(JSON.stringify(env))
      .update(options.mountNamespace ?? "")
      .digest("hex"),
    logFile: files.log,
    prepare: async () => {
      await checkPortFree(exports);
      mkdirSync(files.recovery, { recursive: true, mode: 0o700 });
      applied = clients();
      writeConfig(applied);
    },
    update: async (pid) => {
      const current = clients();
      if (current === applied || pid === undefined) return false;
      writeConfig(current);
      process.kill(pid, "SIGHUP");
      applied = current;
      return true;
    },
    explain: (exported) => loggedFailure(readOrEmpty(files.log), exported),
    repair: async () => undefined,
    release: async () => undefined,
  };
}

/** Returns the last error about an export in Ganesha's log (init_export_root in src/support/exports.c). */
export function loggedFailure(log: string, exported: string): Explanation | undefined {
  const line = log
    .split("\n")
    .findLast((each) => each.includes(" :CRIT :") && each.split(/[\s=,()]/).includes(exported));
  return line === undefined ? undefined : { message: `NFS-Ganesha: ${line.split(" :CRIT :")[1]}` };
}

/** Ganesha itself would only write of it into its log. */
async function checkPortFree(place: { address: string; port: number }): Promise<void> {
  const server = net.createServer();
  try {
    await new Promise<void>((resolve, reject) => {
      server.once("error", reject);
      server.listen(place.port, place.address, resolve);
    });
  } catch (error) {
    throw portError(place, errnoOf(error), error);
  }
  await new Promise<void>((resolve) => server.close(() => resolve()));
}

function portError(
  place: { address: string; port: number },
  errno: string | undefined,
  cause: unknown,
): AppError {
  if (errno === "EADDRINUSE") {
    const owner = ownerOfPort(place.port) ?? "an unidentified process, possibly the kernel NFS server";
    return new AppError("environment", `NFS port ${place.port} is already in use by ${owner}`, {
      hint: "stop that server, or set ports.nfs to a different port in the configuration",
      cause,
    });
  }
  if (errno === "EADDRNOTAVAIL") {
    return new AppError("environment", `${place.address} is not an address of this machine`, { cause });
  }
  return new AppError("environment", `cannot listen on ${place.address}:${place.port}: ${errno}`, { cause });
}
