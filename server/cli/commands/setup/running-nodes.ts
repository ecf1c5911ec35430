import type { Session } from "../../../admin/install/session.ts";
import { messageOf } from "../../../base/lib/errors.ts";
import { exportsFile } from "../../../netboot/nfs/kernel.ts";
import { parseConfigBytes, readConfigFile, readWitnessDirectory } from "../../../state/config/load.ts";
import { namesText } from "../../../state/model/names-text.ts";
import { runningPhases } from "../../../state/model/root-readers.ts";
import { headListens } from "../../client.ts";
import { isOneOfTwo, withHead } from "../../head.ts";
import type { Run } from "../../run.ts";

/** Names the nodes that an uninstallation cuts off. The package manager runs that command, so a failure must not stop it. */
export async function warnOfRunningNodes(run: Run, { root }: Session, configFile: string): Promise<void> {
  if (!root.isThisMachine || !root.exists(configFile)) return;
  try {
    const names = await runningNodes(run, configFile, root.exists(exportsFile));
    if (names.length > 0)
      run.terminal.err(
        `provision: warning: still running: ${namesText(names)}. These nodes lose the head's exports, including an NFS root, and must be reset afterwards.`,
      );
  } catch (error) {
    run.terminal.err(`provision: warning: cannot check whether nodes still run: ${messageOf(error)}`);
  }
}

/** `hasExports` is true if the kernel's server may be serving nodes without a head. */
async function runningNodes(run: Run, configFile: string, hasExports: boolean): Promise<string[]> {
  if (readWitnessDirectory(configFile) !== undefined) return [];
  const config = parseConfigBytes(readConfigFile(configFile), configFile);
  // The nodes of a pair continue with the other head.
  if (isOneOfTwo(config) || !(hasExports || (await headListens(config.socket)))) return [];
  const options = { signal: run.context.interrupt(), log: run.log() };
  const nodes = await withHead(config, options, (head) => head.list("GET /api/v1/brief-nodes"));
  return nodes.filter(({ phase }) => runningPhases.has(phase)).map(({ name }) => name);
}
