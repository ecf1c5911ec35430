import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { TestContext } from "node:test";
import { execa } from "execa";
import { createPrivateCgroup } from "../general/private-cgroup.ts";
import { scaled } from "../general/time-limit.ts";
import { until } from "../general/until.ts";
import { privateStore } from "../images/private-store.ts";
import { checkout, eventually } from "../lab/boot-lab.ts";
import { createRack, type Rack } from "../network/netns.ts";
import { checkTranscript, type Result, type Scene } from "./transcript.ts";

/**
 * A machine on which the reader has installed Provision and built debian-13, but has not run `init`. Its eth1 has 10.0.1.1/24.
 * It has its own mounts, processes and network, so commands can use the default paths.
 */
export type PrivateHead = {
  rack: Rack;
  /** Root's home directory, as the test sees it. */
  directory: string;
  /** Runs a shell script as root, and returns its output. Rejects unless it succeeds. */
  run: (script: string) => Promise<string>;
  /** Repeats a script until it succeeds. */
  waitFor: (script: string) => Promise<unknown>;
  /** Starts `provision serve`, and waits until it serves. */
  serve: () => Promise<void>;
  /** Runs the commands of a page in `docs/`, and compares their output with it. */
  check: (page: string, scene?: Omit<Scene, "directory" | "run">) => Promise<void>;
};

// The checkout is mounted first, because the other mounts may hide it. /var/lib/provision is last, because it hides `$place`.
const setUp = `checkout=$1 place=$2; cd "$place/files"
  mkdir -p opt/provision ram bin home srv state/images
  mount --rbind "$checkout" opt/provision; mount --rbind opt /opt
  ln -s /opt/provision/bin/* bin; mount --bind bin /usr/local/bin
  mount -t tmpfs none ram; mkdir ram/upper ram/work
  mount -t overlay -o lowerdir=/etc,upperdir=ram/upper,workdir=ram/work none /etc
  rm -rf /etc/provision /etc/hosts /etc/resolv.conf; echo '127.0.0.1 localhost head' >/etc/hosts; : >/etc/resolv.conf
  mount -t tmpfs -o mode=755 none /run; mount -t cgroup2 none /sys/fs/cgroup
  for name in home root srv; do mount --bind $name /$name; done
  mount --bind ../store state/images; mount --rbind state /var/lib/provision
  hostname head; ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
  : >ready; while :; do sleep 3600; done`;

const environment = [
  "PATH=/opt/provision/test/support/cached-cc:/usr/local/bin:/usr/sbin:/usr/bin",
  "HOME=/root",
  "TZ=UTC",
];

export async function privateHead(t: TestContext): Promise<PrivateHead> {
  const images = await privateStore("debian-13");
  // The switch gives eth1 a link.
  const rack = await createRack({
    clients: ["switch"],
    networks: [{ name: "eth1", address: "10.0.1.1/24" }],
  });
  const group = createPrivateCgroup();
  t.after(async () => {
    await rack.dispose();
    await group.kill();
    await group.remove();
    images.remove();
  });
  const directory = join(images.files, "root");
  mkdirSync(join(directory, ".ssh"), { recursive: true, mode: 0o700 });
  const unshare = ["unshare", "--mount", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc"];
  const first = rack.spawn(rack.head, [
    ...unshare,
    "sh",
    "-ec",
    setUp,
    "sh",
    checkout,
    dirname(images.store),
  ]);
  let failure: string | undefined;
  void first.then(({ stderr }) => (failure = `process 1 has exited: ${String(stderr)}`));
  await until("the head has its own mounts", () => {
    if (failure !== undefined) throw new Error(failure);
    return existsSync(join(images.files, "ready"));
  });
  const pid = readFileSync(`/proc/${first.pid}/task/${first.pid}/children`, "utf8").trim();
  const enter = [...group.enter, "nsenter", `--target=${pid}`, "--mount", "--ipc", "--net", "--pid", "--uts"];

  const attempt = async ({ text }: { text: string }): Promise<Result> => {
    const shell = ["env", "-i", ...environment, "bash", "-eo", "pipefail", "-c", `cd; exec 2>&1\n${text}`];
    const options = { stdin: "ignore", all: true, reject: false, timeout: scaled(600_000) } as const;
    const { all, exitCode } = await execa("env", [...enter, ...shell], options);
    return { output: all, exitCode };
  };
  const run: PrivateHead["run"] = async (text) => {
    const { output, exitCode } = await attempt({ text });
    if (exitCode !== 0) throw new Error(`${text} failed:\n${output}`);
    return output;
  };
  const waitFor: PrivateHead["waitFor"] = (text) =>
    eventually(
      text,
      600,
      // The pause leaves the processor to the emulated machines.
      async () => ((await attempt({ text: `(${text}) || ! sleep 3` })).exitCode === 0 ? true : undefined),
      async () => (await attempt({ text: "provision why || true; tail -20 /run/head.log" })).output,
    );
  return {
    rack,
    directory,
    run,
    waitFor,
    serve: async () => {
      await run("setsid --fork provision serve >/run/head.log 2>&1");
      await waitFor("grep 'the head serves' /run/head.log");
    },
    check: (page, scene) =>
      checkTranscript(join(checkout, "docs", page), { ...scene, directory, run: attempt }),
  };
}
