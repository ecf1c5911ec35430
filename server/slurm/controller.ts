import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { type Accounts, mergeAccounts, nothingAdded } from "../../common/accounts.ts";
import { resolveInside } from "../image/foreign-tree.ts";
import { runInside } from "../image/inside.ts";
import type { Log } from "../lib/log.ts";
import { makeDirectory, replaceFile } from "./files.ts";
import type { SlurmLayout } from "./layout.ts";
import { controllerState } from "./slurm-conf.ts";

/** Everything that the controller reads only when it starts. */
export type ControllerInput = {
  root: string;
  conf: string;
  mungeKey: Uint8Array;
  head: { name: string; address: string };
  nodes: readonly { name: string; ip: string }[];
};

/** Runs munged and slurmctld until slurmctld exits. Closing standard input stops slurmctld, which then saves its state. */
const startScript = `set -e
munged --force --pid-file=/run/munged.pid --seed-file=${controllerState}/munged.seed --log-file=/run/munged.log
exec 3<&0
# Debian's slurmctld is a link into /etc/alternatives, which the sandbox lacks, and the program checks its own name.
ln -s "$(command -v slurmctld-wlm || command -v slurmctld)" /run/slurmctld
/run/slurmctld -D &
controller=$!
{ cat <&3; kill $controller; } >/dev/null 2>&1 &
wait $controller`;

const stopTimeoutMs = 30_000;

/** One run of munged and slurmctld from a node image, in a sandbox that has the head's network. */
export class Controller {
  /** Set when the processes have exited: the last error that they logged. */
  failure: string | undefined;
  readonly #closeInput: () => void;
  readonly #kill: () => void;
  readonly #exited: Promise<void>;

  /** Call `writeAccounts` first. */
  constructor(
    layout: SlurmLayout,
    input: ControllerInput,
    { searchPath, log }: { searchPath: string; log: Log },
  ) {
    writeSettings(layout, input);
    const child = runInside(
      {
        root: input.root,
        shared: layout.runtime,
        command: ["/bin/sh", "-c", startScript],
        network: true,
        terminal: false,
        path: searchPath,
        environment: {},
        service: {
          hostname: input.head.name,
          mounts: { "/etc": layout.etc, [controllerState]: layout.queue, "/run/munge": layout.sockets },
        },
      },
      { all: true, buffer: false, stdin: "pipe", detached: true },
    );
    this.#closeInput = () => void child.stdin.end();
    this.#kill = () => void child.kill("SIGKILL");
    const follow = async (): Promise<void> => {
      let lastError: string | undefined;
      let lastLine: string | undefined;
      for await (const line of child.iterable({ from: "all" })) {
        lastLine = line;
        if (/\b(?:error|fatal):/i.test(line)) lastError = line;
        log.info({ program: "slurmctld" }, line);
      }
      const { shortMessage } = await child;
      this.failure = lastError ?? lastLine ?? shortMessage ?? "no output";
    };
    this.#exited = follow();
  }

  async stop(): Promise<void> {
    if (this.failure === undefined) this.#closeInput();
    const timer = setTimeout(this.#kill, stopTimeoutMs);
    await this.#exited;
    clearTimeout(timer);
  }
}

/** Gives the controller the accounts that a node with the image has. A running controller sees the change. */
export function writeAccounts(layout: SlurmLayout, root: string, accounts: Accounts): void {
  const read = (file: string): string => {
    const place = resolveInside(root, file);
    return place === undefined ? "" : readFileSync(place, "latin1");
  };
  const files = { passwd: read("/etc/passwd"), group: read("/etc/group"), shells: read("/etc/shells") };
  const merged = mergeAccounts(files, nothingAdded, accounts);
  makeDirectory(layout.state, 0o700);
  makeDirectory(layout.etc, 0o755);
  for (const name of ["passwd", "group"] as const)
    replaceFile(join(layout.etc, name), Buffer.from(merged[name], "latin1"));
}

function writeSettings(layout: SlurmLayout, { conf, mungeKey, head, nodes }: ControllerInput): void {
  const { etc } = layout;
  makeDirectory(layout.queue, 0o700);
  makeDirectory(layout.sockets, 0o755);
  makeDirectory(join(etc, "munge"), 0o700);
  makeDirectory(join(etc, "slurm"), 0o755);
  replaceFile(join(etc, "munge/munge.key"), mungeKey, 0o600);
  replaceFile(join(etc, "slurm/slurm.conf"), conf);
  // slurmctld listens on the address that its host name resolves to, and looks up the address of each request.
  const hosts = [{ name: head.name, ip: head.address }, ...nodes].map(({ name, ip }) => `${ip} ${name}\n`);
  replaceFile(join(etc, "hosts"), `127.0.0.1 localhost\n${hosts.join("")}`);
  replaceFile(join(etc, "nsswitch.conf"), "passwd: files\ngroup: files\nhosts: files dns\n");
  if (existsSync("/etc/localtime")) replaceFile(join(etc, "localtime"), readFileSync("/etc/localtime"));
}
