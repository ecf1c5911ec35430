import { isUtf8 } from "node:buffer";
import { resolve } from "node:path";
import type { Command } from "commander";
import pLimit from "p-limit";
import { namesOf } from "../../../../common/fold-names.ts";
import { foldOutputs, type NodeOutput } from "../../../../common/fold-outputs.ts";
import { formatBytes } from "../../../../common/sizes.ts";
import { exceedsLimit, limits } from "../../../base/lib/limits.ts";
import type { NodeResponse } from "../../../state/model/responses/nodes.ts";
import { requireProgram } from "../../../base/os/processes.ts";
import { act, type CommandText, define, wholeNumber } from "../../define.ts";
import { usageError } from "../../output/errors.ts";
import type { CliContext, Run } from "../../run.ts";
import { refuseRangeInCommand } from "../../stray-words.ts";
import { standardInput } from "./exec-input.ts";
import { refuseLeavingTestCluster } from "./exec-reach.ts";
import { type ExecResult, SshCommand, sshFailed } from "./exec-ssh.ts";
import { labOfConfig } from "../../../state/config/test-head.ts";
import { provided } from "../../../features/features.ts";

const text: CommandText = {
  summary: "run a command as root on nodes, over SSH",
  description: `Runs a shell command as root on each node of a range. When all have finished, it prints each different output once, below the names of the nodes that printed it. Outputs are equal only if all their bytes are.

If standard input is a pipe or a file, every node gets a copy of it. If the range is -, standard input has the names instead. The command gets no terminal, and nothing that is typed.

Options must come before the range, which is one word. Everything after it is joined with spaces and passed to the node's shell, as with ssh. A command that starts like a node's name or a range needs -- before it.

It runs ssh on this machine with your own keys, one of which must be in authorizedKeys of the head's configuration. Host keys are checked against the inventory. It needs no agent, and ignores drains and Slurm.

Ctrl-C and --timeout close the connections and print the output so far. A command that has started may keep running on its node. It never sees the end of an input that was cut short: it is killed if it has got a part of the input, and otherwise waits for it.`,
  examples: [
    ["provision exec all 'uname -r'", "show which nodes run which kernel"],
    ["provision exec --timeout 10 @compute 'df /scratch | tail -1'", "give up on a node after 10 seconds"],
    ["provision exec all 'cat >/etc/motd' <motd", "send a file to every node"],
  ],
  exitStatus: [
    "0  the command exited with 0 on every node, and the output is complete",
    "1  it failed on at least one node, a node could not be reached, or an output was cut at its limit",
    "2  usage error or invalid value; nothing was run",
  ],
};

type Options = { parallel: number; timeout?: number; identity?: string; stdin: boolean };

export function addExec(program: Command, context: CliContext): void {
  const command = define(program, "exec", text)
    .usage("[OPTIONS] RANGE COMMAND...")
    .passThroughOptions()
    .argument("<range>", "nodes (see provision help ranges)")
    .argument("<command...>", "the command to run")
    .option("--parallel <count>", "number of nodes to run on at once (default: 64)", wholeNumber(1, 256), 64)
    .option("--timeout <seconds>", "time limit for each node (default: none)", wholeNumber(1, 1_000_000))
    .option("--no-stdin", "do not read standard input, for example in a loop that reads a pipe")
    .option("-i, --identity <file>", "private SSH key (default: those that ssh finds)");
  act<Options>(command, text, "changes", context, async (run, range = "", ...words) => {
    const script = scriptOf(words);
    await refuseRangeInCommand(run, words);
    const listed = await run.head((head) => head.list("GET /api/v1/nodes", { range }));
    const nodes = listed.map((node) => ({ ...node, ip: node.runningIp ?? node.ip }));
    const { dryRun = false, json = false } = run.options;
    if (nodes.length === 0) throw usageError("", `${range} selects no node`);
    const lab = run.remote() === undefined ? labOfConfig(run.configFile()) : undefined;
    if (lab === undefined) {
      const status = await run.head((head) => head.call("GET /api/v1/status"));
      await refuseLeavingTestCluster(status, nodes, run.remote() !== undefined);
    }
    if (dryRun) {
      if (json) run.json({ dryRun, command: script, nodes: nodes.map(({ name }) => ({ name })) });
      else run.terminal.out(`would run on ${namesOf(nodes)}: ${script}`);
      return 0;
    }
    const ssh = await sshOf(run, lab);
    const input = run.options.stdin && run.givenRange !== "-" ? standardInput() : undefined;
    const results = await runOnAll(run, nodes, new SshCommand(ssh, script, input));
    const consumedBytes = input?.close() ?? 0;
    if (json) run.json({ dryRun, command: script, nodes: results.map(jsonOf) });
    else print(run, results, nodes);
    // A shell loop that reads the same pipe has lost its remaining lines, which must not go unnoticed.
    if (consumedBytes > 0)
      run.terminal.err(
        `provision: note: read ${formatBytes(consumedBytes)} of piped input for the nodes; --no-stdin leaves it unread`,
      );
    context.interrupt().throwIfAborted();
    return results.some((result) => result.error !== undefined || isCut(result)) ? 1 : 0;
  });
}

function scriptOf(words: readonly string[]): string {
  const script = (words[0] === "--" ? words.slice(1) : words).join(" ");
  if (script.trim() === "") throw usageError("", "the command is empty", "provision help exec");
  if (script.startsWith("-"))
    throw usageError("", "options must come before the range", "provision help exec");
  return script;
}

/** Returns ssh with its first arguments. The nodes of a lab are in its network namespace, and accept its key. */
async function sshOf(run: Run<Options>, lab: string | undefined): Promise<string[]> {
  const { identity } = run.options;
  const file = requireProgram("ssh", "openssh-client", run.context.env["PATH"] ?? "");
  const ssh = [file, ...(identity === undefined ? [] : ["-i", resolve(identity)])];
  return lab === undefined ? ssh : ((await provided("lab")?.())?.sshCommand(lab, ssh) ?? ssh);
}

async function runOnAll(
  run: Run<Options>,
  nodes: readonly NodeResponse[],
  command: SshCommand,
): Promise<ExecResult[]> {
  const { parallel, timeout } = run.options;
  const { progress } = run.terminal;
  const interrupt = run.context.interrupt();
  const running = new Set<AbortController>();
  interrupt.addEventListener("abort", () => running.forEach((each) => each.abort("interrupted")));
  let done = 0;
  const results = await pLimit(parallel).map(nodes, async (node): Promise<ExecResult> => {
    const empty = { name: node.name, bytes: Buffer.alloc(0) };
    if (interrupt.aborted) return { name: node.name, stdout: empty, stderr: empty, error: "not started" };
    const stop = new AbortController();
    running.add(stop);
    const timer =
      timeout === undefined
        ? undefined
        : setTimeout(() => stop.abort(`timed out after ${timeout} s`), timeout * 1000);
    try {
      return await command.run(node, stop.signal);
    } finally {
      clearTimeout(timer);
      running.delete(stop);
      progress?.show(`${(done += 1)} of ${nodes.length} nodes done`);
    }
  });
  progress?.show("");
  return results;
}

function isCut({ stdout, stderr }: ExecResult): boolean {
  return stdout.rest !== undefined || stderr.rest !== undefined;
}

/** A JSON string cannot hold bytes that are not UTF-8, so such output is also given in Base64. */
function jsonOf(result: ExecResult): object {
  const { stdout, stderr } = result;
  return {
    ...result,
    stdout: stdout.bytes.toString(),
    stderr: stderr.bytes.toString(),
    ...(!isUtf8(stdout.bytes) && { stdoutBase64: stdout.bytes.toString("base64") }),
    ...(!isUtf8(stderr.bytes) && { stderrBase64: stderr.bytes.toString("base64") }),
    ...(isCut(result) && { truncated: true }),
  };
}

/** Replaces the address in ssh's own messages, because it would keep equal errors apart. ssh ends these lines with CR LF. */
function withoutAddress(output: NodeOutput, ip: string): NodeOutput {
  const lines = output.bytes.toString("latin1").split(/(?<=\n)/);
  const text = lines.map((line) =>
    line.endsWith("\r\n") ? `${line.slice(0, -2).replaceAll(ip, "NODE")}\n` : line,
  );
  return { ...output, bytes: Buffer.from(text.join(""), "latin1") };
}

function print({ terminal }: Run, results: readonly ExecResult[], nodes: readonly NodeResponse[]): void {
  const fold = (
    write: (text: string) => void,
    outputOf: (result: ExecResult, at: number) => NodeOutput,
  ): void => {
    const folded = foldOutputs(results.map(outputOf));
    if (folded !== "") write(folded.slice(0, -1));
  };
  fold(terminal.out, ({ stdout }) => stdout);
  fold(terminal.err, ({ status, stderr }, at) =>
    status === sshFailed ? withoutAddress(stderr, nodes[at]?.ip ?? "NODE") : stderr,
  );
  const cut = results.filter(isCut);
  if (cut.length > 0) {
    const limit = `${exceedsLimit(limits.execNodeOutputBytes, "bytes")}, or that of all nodes ${exceedsLimit(limits.execOutputBytes, "bytes")}`;
    terminal.err(`provision: ${namesOf(cut)}: the output is incomplete, because it ${limit}`);
    terminal.err("try: redirect the output to a file in /shared, or use ssh");
  }
  for (const [error, same] of Map.groupBy(results, (result) => result.error))
    if (error !== undefined) terminal.err(`provision: ${namesOf(same)}: ${error}`);
  if (
    results.some(({ status, stderr }) => status === sshFailed && stderr.bytes.includes("Permission denied ("))
  )
    terminal.err("try: add your public key to authorizedKeys in the head's configuration, or use --identity");
}
