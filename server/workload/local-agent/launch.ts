import { createHash } from "node:crypto";
import { lstatSync, mkdirSync, realpathSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { foreignFilesForAgent, stateArea } from "../../state/store/head-areas.ts";
import { refuseForeignFiles, release, survey } from "../../base/os/ownership.ts";
import type { Config } from "../../state/config/config.ts";
import { programsLink } from "../../state/store/head-files.ts";
import { orUndefined } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import type { Launch } from "../../base/os/program.ts";
import { pinnedNode } from "../../paths.ts";

/** The agent's two bundles, and the path of the mexec binary or the reason why there is none. */
type Programs = { head: Uint8Array; migration: Uint8Array; native?: string; error?: string };

export type LaunchDeps = {
  config: Pick<Config, "address" | "socket" | "stateDirectory">;
  /** The directories that nodes can mount from `config.address`. */
  exports: readonly string[];
  programs: () => Promise<Programs>;
  searchPath: string;
  log: Log;
};

/** Returns the socket at which mexec and the other job commands find the head's agent. */
export function agentSocket({ socket }: Pick<Config, "socket">): string {
  return join(dirname(socket), "agent.sock");
}

/** Returns the socket at which the head itself connects to its agent. */
export function controlSocket({ socket }: Pick<Config, "socket">): string {
  return join(dirname(socket), "agent.ctl");
}

/** Returns a digest of what a new agent would run with. It changes only with those upgrades that change the agent. */
export function versionOf({ head, migration, native }: Programs, exports: readonly string[]): string {
  const settings = JSON.stringify([process.version, native, exports]);
  return createHash("sha256").update(head).update(migration).update(settings).digest("hex").slice(0, 16);
}

/** Writes the files of a new agent, and returns its command. */
export async function prepareLaunch(deps: LaunchDeps): Promise<Launch> {
  const { config, exports, searchPath } = deps;
  const programs = await deps.programs();
  const { native, head, migration, error } = programs;
  if (native === undefined) throw new Error(error ?? "the mexec binary is not available");
  const program = join(dirname(native), "head.mjs");
  writeFileSync(program, head);
  writeFileSync(join(dirname(native), "migration.mjs"), migration);
  refuseForeignFiles(foreignFilesForAgent(config));
  linkBesideSocket(dirname(native), deps);
  rmSync(controlSocket(config), { force: true });
  return {
    file: pinnedNode,
    args: [
      "--disable-warning=ExperimentalWarning",
      program,
      versionOf(programs, exports),
      String(process.pid),
      controlSocket(config),
      agentSocket(config),
      native,
      ...exports.map((path) => `${config.address}:${path}`),
    ],
    extendEnv: false,
    env: { PATH: searchPath },
  };
}

/** Lets the job commands find the native programs when they know only the socket. */
function linkBesideSocket(directory: string, { config, log }: LaunchDeps): void {
  const link = programsLink(config);
  if (orUndefined(() => realpathSync(link)) !== realpathSync(directory)) {
    mkdirSync(dirname(link), { recursive: true, mode: 0o755 });
    // Earlier releases followed the link in backups and for the standby, which left a copy of the programs in its place.
    const isCopy = lstatSync(link, { throwIfNoEntry: false })?.isDirectory() === true;
    if (isCopy) {
      const copy = { ...stateArea(link), isSelfEvident: true };
      refuseForeignFiles(survey(copy).foreign);
      release(copy);
    } else rmSync(link, { force: true });
    symlinkSync(directory, link);
  }
  if ((statSync(config.stateDirectory).mode & 0o001) === 0)
    log.warn(
      { fix: `chmod o+x ${config.stateDirectory}` },
      "only root can run mexec on the head, because other users cannot access the state directory",
    );
}
