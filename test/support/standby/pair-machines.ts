import assert from "node:assert/strict";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { stripVTControlCharacters } from "node:util";
import type { ResultPromise } from "execa";
import type { HeadsResponse, InvitationsResponse } from "../../../server/state/model/responses/heads.ts";
import { lastLines } from "../../../server/base/os/processes.ts";
import { provisionCommand } from "../../../server/paths.ts";
import { cachedCompilerEnv } from "../jobs/cached-compiler.ts";
import { readFromHead } from "../head/head-socket.ts";
import { createRack, type ExecResult, type Rack } from "../network/netns.ts";
import { temporaryDirectory } from "../general/temporary.ts";
import { until } from "../general/until.ts";

/** A machine on which only Provision is installed. It has its own network, host name and files below `root`. */
export type Machine = {
  name: string;
  /** The path that every machine sees as its own directory. */
  root: string;
  /** Returns where the test finds a file that the machine has below `root`. */
  file: (path: string) => string;
  exec: (...argv: string[]) => Promise<ExecResult>;
  /** Runs a command that must succeed, and returns its output. */
  run: (...words: string[]) => Promise<string>;
  /** Runs a command that must fail, and returns all that it has printed. */
  refuse: (...words: string[]) => Promise<string>;
  /** Replaces the program `provision` for later commands and starts. */
  install: (program: string) => void;
  /** Starts `provision serve`. */
  start: () => void;
  /** Resolves with the exit status of `provision serve`. */
  exited: () => Promise<number | undefined>;
  stop: (signal?: NodeJS.Signals) => Promise<void>;
  /** Deletes all of the machine's files. */
  wipe: () => void;
  log: () => string;
  /** Returns what `provision head status` would print. */
  status: () => Promise<HeadsResponse>;
  /** Polls the local socket until the members are in a state. */
  waitFor: (what: string, holds: (heads: HeadsResponse) => boolean) => Promise<void>;
};

const addresses = { head1: "10.77.0.1", head2: "10.77.0.3", witness: "10.77.0.4" };

export type Machines = Record<keyof typeof addresses, Machine> & { rack: Rack };

/** Creates three machines without any files. `program` is their `provision`, and `root` replaces their temporary `Machine.root`. */
export async function emptyMachines(
  t: TestContext,
  program = provisionCommand,
  root?: string,
): Promise<Machines> {
  const rack = await createRack({
    networks: [{ name: "br0", address: "10.77.0.254/24" }],
    clients: Object.entries(addresses).map(([name, address]) => ({ name, address: `${address}/24` })),
  });
  t.after(rack.dispose);
  const directory = temporaryDirectory(t);
  const [head1, head2, witness] = Object.keys(addresses).map((name) =>
    machineOf(rack, directory, name, program, root ?? join(directory, "machine")),
  );
  assert.ok(head1 && head2 && witness);
  return { rack, head1, head2, witness };
}

/** Creates three machines, and starts a single head with the node n1 on the first. In `settings`, `ROOT` stands for `Machine.root`. */
export async function createMachines(
  t: TestContext,
  settings = "nfs: { backend: none }",
  program = provisionCommand,
): Promise<Machines> {
  const machines = await emptyMachines(t, program);
  const { head1 } = machines;
  const { root } = head1;
  mkdirSync(head1.file("etc"));
  writeFileSync(
    head1.file("etc/provision.yaml"),
    `interface: eth0
address: 10.77.0.1
subnet: 10.77.0.0/24
pool: 10.77.0.200-10.77.0.250
stateDirectory: ${root}/state
imageStore: ${root}/images
sharedDirectory: ${root}/shared
socket: ${root}/api.sock
cluster: { agent: false }
${settings.replaceAll("ROOT", root)}
`,
  );
  head1.start();
  await until("the single head", () => head1.log().includes("the head serves"));
  await head1.run("add-node", "n1", "--mac", "52:54:00:00:00:01", "--ip", "10.77.0.11");
  return machines;
}

function machineOf(rack: Rack, directory: string, name: string, installed: string, root: string): Machine {
  let program = installed;
  const own = join(directory, name);
  for (const path of [root, own]) mkdirSync(path, { recursive: true });
  const host = rack.client(name);
  // `ip netns exec` gives each command a mount namespace.
  const enter = ["sh", "-c", `hostname ${name} && mount --bind ${own} ${root} && exec "$@"`, "sh"];
  const options = {
    reject: false,
    stdin: "ignore",
    env: {
      PROVISION_CONFIG: `${root}/etc/provision.yaml`,
      PATH: `${root}/bin:${cachedCompilerEnv.PATH}`,
    },
  } as const;
  const exec: Machine["exec"] = (...argv) => rack.exec(host, [...enter, ...argv], options);
  const logFile = join(directory, `${name}.log`);
  writeFileSync(logFile, "");
  const status: Machine["status"] = () => readFromHead(join(own, "api.sock"), "/api/v1/heads");
  let serving: ResultPromise | undefined;
  return {
    name,
    root,
    exec,
    file: (path) => join(own, path),
    run: async (...words) => {
      const { stdout, stderr, exitCode } = await exec(program, ...words);
      assert.equal(
        exitCode,
        0,
        `${name}: provision ${words.join(" ")}\n${stdout}\n${stderr}\n${logsIn(directory)}`,
      );
      return stdout;
    },
    refuse: async (...words) => {
      const { stdout, stderr, exitCode } = await exec(program, ...words);
      assert.notEqual(exitCode, 0, `${name}: provision ${words.join(" ")}\n${stdout}`);
      return stripVTControlCharacters(`${stdout}\n${stderr}`);
    },
    install: (next) => void (program = next),
    start: () => {
      const output = { file: logFile, append: true };
      serving = rack.spawn(host, [...enter, program, "serve"], {
        ...options,
        stdout: output,
        stderr: output,
      });
    },
    exited: async () => (await serving)?.exitCode,
    stop: async (signal = "SIGTERM") => {
      serving?.kill(signal);
      await serving;
    },
    wipe: () => {
      rmSync(own, { recursive: true });
      mkdirSync(own);
    },
    log: () => readFileSync(logFile, "utf8"),
    status,
    waitFor: async (what, holds) => {
      let last: unknown;
      const check = async (): Promise<boolean> => holds((last = await status()));
      await until(what, () => check().catch(() => false)).catch((error: Error) => {
        throw new Error(`${error.message}; ${name} reports ${JSON.stringify(last)}\n${logsIn(directory)}`);
      });
    },
  };
}

function logsIn(directory: string): string {
  return Object.keys(addresses)
    .map((name) => `${name}:\n${lastLines(join(directory, `${name}.log`), 15)}`)
    .join("\n");
}

/** Returns new invitations by role. */
export async function invite(head: Machine, ...flags: string[]): Promise<{ head: string; witness: string }> {
  const { invitations } = JSON.parse(
    await head.run("head", "invite", "--json", ...flags),
  ) as InvitationsResponse;
  const of = (wanted: string): string => invitations.find(({ role }) => role === wanted)?.invitation ?? "";
  return { head: of("head"), witness: of("witness") };
}

/** Joins a machine and starts it, as the service would. */
export async function joinAs(
  role: "head" | "witness",
  machine: Machine,
  invitation: string,
  ...flags: string[]
): Promise<void> {
  const own = role === "witness" ? ["--witness", "--state-directory", `${machine.root}/state`] : [];
  await machine.run("head", "join", ...own, ...flags, invitation);
  machine.start();
}

/** Converts the single head, and joins the other two machines. */
export async function formPair(
  { head1, head2, witness }: Machines,
  takeover = patientTakeover,
): Promise<void> {
  const invitations = await invite(head1, "--address", "10.77.0.2", ...takeover);
  await joinAs("head", head2, invitations.head);
  await joinAs("witness", witness, invitations.witness);
  await head1.waitFor("a working pair", ({ canFailOver }) => canFailOver);
}

/** The tests share their processors, and must not see a takeover that no fault has caused. */
export const patientTakeover = ["--takeover-seconds", "15"];

export async function nodeNames(machine: Machine): Promise<string[]> {
  return [...(await machine.run("list-nodes")).matchAll(/^n\d+/gm)].map(([name]) => name);
}
