import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { closeSync, existsSync, openSync, readFileSync, writeFileSync, writeSync } from "node:fs";
import { constants } from "node:os";
import { join } from "node:path";
import { orUndefined } from "../../../common/errors.ts";
import { largePacketBytes, type Machine } from "./machine.ts";
import type { Site, User } from "./site.ts";

/** Every job runs this script. It notes where and as whom it runs, fills its memory, may start a helper, and waits for its gate, which is a named pipe. */
const program = `#!/bin/sh
echo "$(uname -n) $(id -u) $PWD $MEXEC_JOB $OMP_NUM_THREADS" >>"$1.start"
echo "$1 starts"
ballast=$(printf "%0$2d" 0)
case $4 in
  work) ./helper "$1" >/dev/null 2>&1 & ;;
  daemon) setsid ./helper "$1" >/dev/null 2>&1 & ;;
  *) : >"$1.ready" ;;
esac
read -r line <"$1.gate"
echo "$1 ends"
: >"$1.end"
[ "$3" != KILL ] || kill -KILL $$
exit "$3"
`;

/** A job leaves this script in the background. */
const helper = `#!/bin/sh
: >"$1.ready"
until [ -e "$1.released" ]; do sleep 0.2; done
: >"$1.result"
`;

/** The third argument of the script, by the outcome that it leads to. The gate of a job with a timeout stays closed. */
const endings = { "exited 0": "0", "exited 1": "1", "exited 3": "3", "signalled 9": "KILL", timeout: "0" };

export type Order = {
  user: User;
  home: string;
  isDetached: boolean;
  ending: keyof typeof endings;
  ballastBytes: number;
  nodes?: string;
  cores?: number;
  memoryMiB?: number;
  timeoutSeconds?: number;
  /** The job does not wait for its helper, which is in the job's session or in its own. Such a job must name one node. */
  leaves?: "work" | "daemon";
  /** The job's description is larger than any other message between the agents. */
  isLarge?: boolean;
  /** With this number of tasks, the job is a list. */
  tasks?: number;
};

/** One command: a job, or a task of a list. `usage` is what the kernel showed before its gate opened. */
export type Part = {
  name: string;
  job: Job;
  gate: number;
  openedAtMs?: number;
  usage?: { cpuSeconds: number; residentBytes: number; peakBytes: number };
};

/** `hadStarted` refers to the job that the fault has met. */
export type Fault = {
  kind: "agent" | "power" | "head" | "link" | "space";
  machine: string;
  hadStarted: boolean;
};

export type Job = Order & {
  name: string;
  parts: Part[];
  command: string[];
  submittedAtMs: number;
  /** The result of its `mexec`. A shell would show `status`. */
  client?: { status: number; stdout: string; stderr: string; atMs: number };
  wasKilled: boolean;
  faults: Fault[];
};

export type Running = { part: Part; machine: Machine; pid: number };

export const fileOf = ({ name, job }: Part, suffix: string): string =>
  join(job.user.directory, `${name}.${suffix}`);

export const has = (part: Part, suffix: "start" | "ready" | "end" | "result"): boolean =>
  existsSync(fileOf(part, suffix));

export const hasStarted = ({ parts }: Job): boolean => parts.some((part) => has(part, "start"));

export const hasFinished = ({ parts }: Job): boolean => parts.every((part) => has(part, "end"));

/** Returns what must happen to the helper that a job leaves behind. */
export function helperFate({ home, nodes, isDetached, leaves }: Job): "runs on" | "is awaited" | "is killed" {
  if (nodes === home) return "runs on";
  return isDetached && leaves === "work" ? "is awaited" : "is killed";
}

/** The users' jobs. A job runs until the campaign opens its gate, so no result depends on the machine's speed. */
export class Work {
  readonly jobs: Job[] = [];
  /** The detached jobs for which `mexec` has returned an error. They are not in `jobs`. */
  readonly refused: Job[] = [];
  readonly #parts = new Map<string, Part>();
  readonly #site: Site;
  readonly #log: (line: string) => void;

  constructor(site: Site, log: (line: string) => void) {
    this.#site = site;
    this.#log = log;
    for (const { directory } of site.users) {
      writeFileSync(join(directory, "job"), program, { mode: 0o755 });
      writeFileSync(join(directory, "helper"), helper, { mode: 0o755 });
    }
  }

  /** Starts `mexec`, and waits for it if the job is detached. */
  async submit(order: Order): Promise<Job> {
    const job = await this.offer(order);
    const refused = this.refused.at(-1);
    assert.ok(job, `${refused?.name} was refused: ${refused?.client.stderr}`);
    return job;
  }

  /** Like `submit`, but returns undefined if a detached job is refused. */
  async offer(order: Order): Promise<Job | undefined> {
    const { user, home, isDetached, ending, ballastBytes, nodes, cores, memoryMiB, tasks } = order;
    const { leaves = [], isLarge, timeoutSeconds = ending === "timeout" ? 1 : undefined } = order;
    const name = `j${this.jobs.length + this.refused.length + 1}`;
    const commandOf = (part: string): string[] =>
      ["./job", part, `${ballastBytes}`, endings[ending], leaves].flat();
    const command = tasks === undefined ? commandOf(name) : ["--list", `${name}.list`];
    const job: Job = {
      ...order,
      name,
      command,
      parts: [],
      submittedAtMs: Date.now(),
      wasKilled: false,
      faults: [],
    };
    const names = tasks === undefined ? [name] : Array.from({ length: tasks }, (_, at) => `${name}-${at}`);
    job.parts = names.map((each) => this.#createPart(each, job));
    if (tasks !== undefined)
      writeFileSync(
        join(user.directory, command[1]),
        names.map((each) => `${commandOf(each).join(" ")}\n`).join(""),
      );
    const argv = [
      "mexec",
      ...(isDetached ? ["--detach"] : []),
      ...(nodes === undefined ? [] : ["--nodes", nodes]),
      ...(cores === undefined ? [] : ["--cores", `${cores}`]),
      ...(memoryMiB === undefined ? [] : ["--memory", `${memoryMiB}M`]),
      ...(timeoutSeconds === undefined ? [] : ["--timeout", `${timeoutSeconds}s`]),
      ...command,
    ];
    this.#log(`${user.name}@${home}: ${argv.join(" ")}`);
    this.jobs.push(job);
    const padding = isLarge ? ["env", `PADDING=${"x".repeat(largePacketBytes)}`] : [];
    const ended = this.#site
      .run(home, user, [...padding, ...argv], isDetached ? undefined : 0)
      .then(({ exitCode, signal, stdout, stderr }) => {
        const status = exitCode ?? 128 + constants.signals[signal];
        return (job.client = { status, stdout, stderr, atMs: Date.now() });
      });
    if (!isDetached || (await ended).status === 0) return job;
    this.#log(`${name} is refused: ${job.client.stderr}`);
    this.refused.push(...this.jobs.splice(this.jobs.indexOf(job), 1));
    return undefined;
  }

  /** Returns the commands that run now according to the kernel, the oldest submission first. */
  running(): Running[] {
    const found = this.#site.machines.flatMap((machine) =>
      machine.processes().flatMap(({ pid, argv }) => {
        const part = argv[0] === "/bin/sh" && argv[1] === "./job" ? this.#parts.get(argv[2]) : undefined;
        return part === undefined ? [] : [{ part, machine, pid }];
      }),
    );
    // A subshell has the arguments of its parent.
    const isFirst = (one: Running): boolean =>
      one === found.find(({ part, machine }) => part === one.part && machine === one.machine);
    return found.filter(isFirst).toSorted((a, b) => a.part.job.submittedAtMs - b.part.job.submittedAtMs);
  }

  /** Returns the running commands that wait for their gates to open. */
  atGates(): Running[] {
    return this.running().filter(
      ({ part }) => part.openedAtMs === undefined && part.job.ending !== "timeout" && has(part, "ready"),
    );
  }

  /** Lets a command end. The gate stays open for a task that is repeated. */
  open({ part, pid }: Running): void {
    this.#log(`${part.name} may end`);
    part.usage = orUndefined(() => usageOf(pid));
    part.openedAtMs = Date.now();
    writeSync(part.gate, "\n".repeat(100));
  }

  /** Returns the jobs whose helpers run now. */
  helpers(): Job[] {
    const processes = this.#site.machines.flatMap((machine) => machine.processes());
    return this.jobs.filter(({ name }) =>
      processes.some(({ argv }) => argv[1] === "./helper" && argv[2] === name),
    );
  }

  /** Lets a job's helper write its result and end. */
  releaseHelper({ name, parts }: Job): void {
    this.#log(`the helper of ${name} may end`);
    writeFileSync(fileOf(parts[0], "released"), "");
  }

  close(): void {
    for (const { gate } of this.#parts.values()) closeSync(gate);
  }

  #createPart(name: string, job: Job): Part {
    const file = join(job.user.directory, `${name}.gate`);
    execFileSync("mkfifo", ["--mode=644", file]);
    const part = { name, job, gate: openSync(file, "r+") };
    this.#parts.set(name, part);
    return part;
  }
}

function usageOf(pid: number): Part["usage"] {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  const bytes = (key: string): number => Number(new RegExp(`${key}:\\s*(\\d+)`).exec(status)[1]) * 1024;
  // Fields 14 to 17 are the ticks of the process and its children, and field 3 follows its name (proc_pid_stat(5)).
  const ticks = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ").slice(11, 15);
  const cpuSeconds = ticks.reduce((sum, each) => sum + Number(each), 0) / 100;
  return { cpuSeconds, residentBytes: bytes("RssAnon"), peakBytes: bytes("VmHWM") };
}
