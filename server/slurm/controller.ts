import { hash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { type Accounts, mergeAccounts, nothingAdded } from "../../common/accounts.ts";
import { resolveInside } from "../image/foreign-tree.ts";
import { insideCommand } from "../image/inside.ts";
import type { Log } from "../lib/log.ts";
import { replaceFile } from "../os/files.ts";
import type { Program } from "../os/program.ts";
import { type RunSlurm, type SlurmImageRoot, writeClient } from "./client.ts";
import { makeDirectory, replaceReadable } from "./files.ts";
import type { SlurmLayout } from "./layout.ts";
import { controllerState } from "./slurm-conf.ts";

/** Everything that the controller reads only when it starts. */
export type ControllerInput = {
  image: SlurmImageRoot;
  conf: string;
  /** In base64. */
  mungeKey: string;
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

type ControllerDeps = {
  layout: SlurmLayout;
  run: RunSlurm;
  onStart: () => void;
  searchPath: string;
  log: Log;
};

/**
 * Declares munged and slurmctld for the supervisor. They run from a node image, in a sandbox that has the head's network.
 * Call `writeAccounts` first. Slurm reads its list of nodes only at the start, and jobs continue during a restart.
 */
export function controllerProgram({
  layout,
  run,
  onStart,
  searchPath,
  log,
}: ControllerDeps): Program<ControllerInput> {
  return {
    name: "slurmctld",
    command: (input) => {
      writeClient(layout, input.image, input.conf);
      writeSettings(layout, input);
      const sandboxed = insideCommand({
        root: input.image.root,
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
      });
      const onLine = (line: string): void => log.info({ program: "slurmctld" }, line);
      return { ...sandboxed, extendEnv: false, exitsAtEndOfInput: true, onStart, onLine };
    },
    // A controller with a long queue can be slow to start and to respond, and a restart would not help it.
    checkStart: () => run("scontrol", "ping"),
    limits: { startMs: Infinity, stopMs: 30_000 },
    digest: ({ image, conf, mungeKey }) => hash("sha256", JSON.stringify([image.root, conf, mungeKey])),
  };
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
    replaceReadable(join(layout.etc, name), Buffer.from(merged[name], "latin1"));
}

function writeSettings(layout: SlurmLayout, { conf, mungeKey, head, nodes }: ControllerInput): void {
  const { etc } = layout;
  makeDirectory(layout.queue, 0o700);
  makeDirectory(layout.sockets, 0o755);
  makeDirectory(join(etc, "munge"), 0o700);
  makeDirectory(join(etc, "slurm"), 0o755);
  replaceFile(join(etc, "munge/munge.key"), Buffer.from(mungeKey, "base64"), { mode: 0o600 });
  replaceReadable(join(etc, "slurm/slurm.conf"), conf);
  // slurmctld listens on the address that its host name resolves to, and looks up the address of each request.
  const hosts = [{ name: head.name, ip: head.address }, ...nodes].map(({ name, ip }) => `${ip} ${name}\n`);
  replaceReadable(join(etc, "hosts"), `127.0.0.1 localhost\n${hosts.join("")}`);
  replaceReadable(join(etc, "nsswitch.conf"), "passwd: files\ngroup: files\nhosts: files dns\n");
  if (existsSync("/etc/localtime")) replaceReadable(join(etc, "localtime"), readFileSync("/etc/localtime"));
}
