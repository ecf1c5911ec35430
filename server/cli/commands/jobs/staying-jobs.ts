import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { orUndefined } from "../../../../common/errors.ts";
import { escapeControls } from "../../../../common/escape-controls.ts";
import { foldNames } from "../../../../common/fold-names.ts";
import { commandDirectory } from "../../../paths.ts";
import type { Run } from "../../run.ts";

type ListedJob = { id: string; node: string; cannotMove?: string; waitReason?: string };

const listLimitMs = 10_000;

export async function agentSocketOf(run: Run): Promise<string> {
  return run.context.env["PROVISION_AGENT_SOCKET"] || join(dirname(await run.socket()), "agent.sock");
}

/**
 * Returns a line for each migratable job that cannot leave these nodes, and for each reason why the jobs of their users cannot start.
 * Returns none if the head's agent cannot be reached.
 */
export async function stayingJobs(socket: string | undefined, nodes: readonly string[]): Promise<string[]> {
  if (nodes.length === 0 || socket === undefined || !existsSync(socket)) return [];
  const { execa } = await import("../../../base/os/execa.ts");
  const { stdout } = await execa(
    join(commandDirectory, "mps"),
    ["--all", "--json", "--nodes", foldNames(nodes)],
    {
      env: { PROVISION_AGENT_SOCKET: socket },
      stdin: "ignore",
      reject: false,
      timeout: listLimitMs,
    },
  );
  const jobs = orUndefined(() => JSON.parse(stdout) as ListedJob[]) ?? [];
  const lines = jobs.flatMap(({ id, node, cannotMove, waitReason }) => {
    if (cannotMove !== undefined) return `job ${id} cannot leave ${node}: ${cannotMove}`;
    return waitReason === undefined ? [] : `jobs that were submitted on ${node} wait: ${waitReason}`;
  });
  return [...new Set(lines)].map((line) => escapeControls(line));
}
