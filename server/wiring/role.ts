import type { Config } from "../state/config/config.ts";
import { readWitnessDirectory } from "../state/config/load.ts";
import { type Membership, ownEntry, readMembership } from "../standby/membership.ts";
import { removedError, requireMembership } from "../standby/witness.ts";
import type { Lifecycle } from "../state/host/components.ts";
import type { MemberDeps } from "./member.ts";
import { closeStoredArchives } from "../nodes/image/archive-modes.ts";

type Deps = Omit<MemberDeps, "config" | "membership"> & { configFile: string };

/** Creates this machine's role: a single head, one of a pair, or a witness. Returns undefined if it was removed from its pair. */
export async function createRole(deps: Deps, signal: AbortSignal): Promise<Lifecycle | undefined> {
  const { searchPath, log, restart } = deps;
  const witnessDirectory = readWitnessDirectory(deps.configFile);
  if (witnessDirectory !== undefined) {
    const membership = requireMembership(witnessDirectory);
    if (ownEntry(membership) === undefined) return leave(membership, witnessDirectory);
    const { MemberMachine } = await import("../standby/machine.ts");
    log.info({ name: membership.self.name, address: membership.self.address }, "this machine is the witness");
    return new MemberMachine({
      stateDirectory: witnessDirectory,
      membership,
      searchPath,
      log,
      onRemoved: restart,
    });
  }
  const config = deps.readConfig();
  closeStoredArchives(config.imageStore, log);
  const membership = readMembership(config.stateDirectory);
  if (membership === undefined) return deps.createHead(config, { signal });
  if (ownEntry(membership) === undefined) return leave(membership, config.stateDirectory, config);
  return (await import("./member.ts")).createMember({ ...deps, config, membership });

  async function leave(removed: Membership, stateDirectory: string, head?: Config): Promise<undefined> {
    await (await import("../standby/transitions.ts")).retire(stateDirectory, head);
    const { message, hint } = removedError(removed);
    log.error({ hint }, message);
    return undefined;
  }
}
