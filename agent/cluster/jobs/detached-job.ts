import { setTimeout as sleep } from "node:timers/promises";
import { type Caller, frame, type RunTimes } from "../local/frames.ts";
import type { Native } from "../local/native.ts";
import type { JobEnd, JobLedger, JobUsage } from "../records/ledger.ts";
import { lastLine, timedOut } from "./job-end.ts";
import { encodeProcess, type OutputFile } from "./process-spec.ts";

export type DetachedDeps = {
  node: () => string;
  ledger: JobLedger;
  /** Resolves when mexecd runs. */
  whenReady: () => Promise<Native>;
};

export type DetachedFacts = {
  id: string;
  owner: Omit<Caller, "pid">;
  output: OutputFile;
};

/** A record waits this long for its line, which needs the file server. */
const appendLimitMs = 60_000;

/** Appends the line $2 to the file $1, after the end of the job's last one. The node of a lost job may have written its line $3 already. */
const appendScript = `if [ -f "$1" ]; then
  [ -z "$3" ] || ! tail -c 4096 <"$1" | grep -qF "$3" || exit
  [ -z "$(tail -c 1 <"$1")" ] || echo >>"$1"
fi
printf '%s\\n' "$2" >>"$1"`;

/** A detached job that mexecd runs on this node. It has no client, so the agent reports its end. */
export class DetachedJob {
  readonly facts: DetachedFacts;
  readonly #deps: DetachedDeps;
  readonly #notices = new Set<string>();
  #isOver = false;

  constructor(deps: DetachedDeps, facts: DetachedFacts) {
    this.facts = facts;
    this.#deps = deps;
  }

  /** Adds to the reason of its end, for example that it has run out of memory. */
  notice(text: string): void {
    this.#notices.add(withoutPrefix(text));
  }

  use(usage: JobUsage): void {
    this.#deps.ledger.use(this.facts.id, usage);
  }

  /** Forgets a job that has not started. */
  discard(): void {
    this.#isOver = true;
  }

  /** Records that the job continues on another node. */
  moved(node: string): void {
    this.discard();
    this.#deps.ledger.handOver(this.facts.id, node);
  }

  /** Appends the line about a failure, and then ends the record, so that the output is complete when `mps --wait` returns. */
  async end(result: JobEnd, times?: RunTimes): Promise<void> {
    if (this.#isOver) return;
    this.discard();
    const reason = [...this.#notices.add(result.reason ?? "")].filter((each) => each !== "").join("; ");
    const { startedAtMs, endedAtMs } = times ?? {};
    const explained = { ...result, ...(reason !== "" && { reason }), startedAtMs, endedAtMs };
    const end = times?.timedOut === true ? timedOut(explained) : explained;
    const line = lastLine(this.facts.id, this.#deps.node(), end);
    if (line !== undefined)
      await Promise.race([appendLine(this.#deps, this.facts, line), sleep(appendLimitMs, 0, { ref: false })]);
    this.#deps.ledger.end(this.facts.id, end);
  }
}

/** Removes the program's and the host's name from a message of mexecd. */
export function withoutPrefix(message: string): string {
  return message.replace(/^mexec: \S+: /, "").trim();
}

/** A process of the job's user writes the line, because the file server may be away or squash root. */
export async function appendLine(
  { whenReady }: Pick<DetachedDeps, "whenReady">,
  { owner, output }: Pick<DetachedFacts, "owner" | "output">,
  line: string,
  unlessAfter = "",
): Promise<void> {
  const words = ["/bin/sh", "-c", appendScript, "sh"].map((word) => Buffer.from(word));
  const texts = [line.replaceAll(/\p{Cc}/gu, " "), unlessAfter].map((text) => Buffer.from(text));
  const command = [...words, Buffer.from(output, "latin1"), ...texts];
  const native = await whenReady();
  await new Promise<void>((resolve) => {
    native.spawn(owner, encodeProcess(command), (type) => {
      if (type === frame.exit || type === frame.error || type === frame.lost) resolve();
    });
  });
}
