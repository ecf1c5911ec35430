import { globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";
import { orUndefined } from "../../../common/errors.ts";
import { peerPort } from "../../../common/membership.ts";
import { readArchive } from "../../../server/features/test-beds/simulate/overlay-archive.ts";
import { createPrivateCgroup } from "../general/private-cgroup.ts";
import { until } from "../general/until.ts";
import { bootWithCurl } from "../netboot/node-requests.ts";
import type { Rack } from "../network/netns.ts";

export const memoryMiB = 2048;

/** No message between the agents reaches this size by itself, and TCP still sends it as one packet on a virtual cable. */
export const largePacketBytes = 8000;

/**
 * This script is a node's init. Its root consists of the overlay and the host's /usr, and it cannot change the host's kernel.
 * The agent sees `$cores` cores, a constant amount of free memory, and the shared directory as an NFS mount.
 */
const init = String.raw`
mount -t tmpfs -o mode=755 none root; mkdir root/run; mount -t tmpfs -o mode=755,size=16m none root/run; cp -a overlay/. root; cd root
mkdir -p .init .work .old proc sys dev tmp run/provision run/rootfsbase run/systemd/system run/systemd/units usr/bin ".$shared"
for name in bin sbin lib lib64; do ln -s usr/$name $name; done
for name in mexec mps mkill; do ln -sf /usr/lib/provision/mexec usr/bin/$name; done
for name in systemctl journalctl; do ln -sf true usr/bin/$name; done
: >etc/fstab; : >usr/lib/provision/node; hostname -F etc/hostname
mount -t overlay -o lowerdir=/usr,upperdir=usr,workdir=.work none usr
mount --bind "$runtime" usr/lib/provision/node; mount --bind "$shared" ".$shared"
mount -t proc none proc; mount -o bind,ro proc/sys proc/sys; mount -t sysfs -o ro none sys; mount -t cgroup2 none sys/fs/cgroup
mknod -m 666 dev/null c 1 3; mknod -m 666 dev/zero c 1 5; mknod -m 666 dev/urandom c 1 9
echo 0-$((cores - 1)) >.init/online; mount --bind .init/online sys/devices/system/cpu/online
printf '%s: ${memoryMiB * 1024} kB\n' MemTotal MemFree MemAvailable >.init/meminfo; mount --bind .init/meminfo proc/meminfo
pivot_root . .old; umount -l /.old; cd /
{ cat /proc/self/mountinfo; echo "1 1 0:1 / $shared rw - nfs4 10.77.0.1:$shared rw"; } >/.init/mountinfo
while :; do
  setpriv --bounding-set -sys_boot,-sys_module,-sys_time,-sys_rawio,-mknod sh -ec 'grep -v Cpus_allowed /proc/$$/status >/.init/status
    for name in mountinfo status; do mount --bind /.init/$name /proc/$$/$name; done
    exec /usr/lib/provision/node --no-warnings /usr/lib/provision/agent.mjs /etc/provision/agent.json /run/provision /.' || :
  sleep 0.5
  while [ -e /.init/hold ]; do sleep 0.2; done
done`;

/** Ends a fault. */
type Repair = () => Promise<unknown>;

export type Process = { pid: number; argv: string[] };

type Options = { name: string; cores: number; rack: Rack; directory: string; shared: string };

/** A node in namespaces of its own. It runs the agent and the commands that the head sends to a booting machine. */
export class Machine {
  readonly name: string;
  readonly cores: number;
  log = "";
  readonly #options: Options;
  readonly #cgroup = createPrivateCgroup();
  #initPid = 0;

  constructor(options: Options) {
    this.#options = options;
    this.name = options.name;
    this.cores = options.cores;
  }

  /** Put in front of a command, these words run it on the node. */
  get enter(): string[] {
    return [...this.#cgroup.enter, "nsenter", `--target=${this.#initPid}`, "--all"];
  }

  async powerOn(): Promise<void> {
    const { name, cores, rack, directory, shared } = this.#options;
    rmSync(directory, { recursive: true, force: true });
    mkdirSync(join(directory, "root"), { recursive: true });
    await this.#loadOverlay();
    // The head checks every 2 s whether the node of a job boots. It would miss a boot that is faster than any real one.
    await sleep(2500);
    const network = `--net=/run/netns/${rack.client(name).namespace}`;
    const namespaces = ["--mount", "--uts", "--ipc", "--pid", "--cgroup", "--fork", "--kill-child"];
    const [file, ...args] = [...this.#cgroup.enter, "nsenter", network, "unshare", ...namespaces];
    const env = { PATH: "/usr/sbin:/usr/bin", cores: `${cores}`, shared, runtime: process.execPath };
    const options = { cwd: directory, env, extendEnv: false, reject: false, buffer: false, all: true };
    const child = execa(file, [...args, "sh", "-ec", init], { ...options, stdin: "ignore" });
    child.all.on("data", (text) => (this.log += text));
    await until(`the agent of ${name}`, () => this.#agent() !== undefined);
    this.#initPid = Number((await execa("pgrep", ["--parent", `${child.pid}`])).stdout);
  }

  async powerOff(): Promise<void> {
    await this.#cgroup.kill();
    await execa("find", [this.#cgroup.path, "-mindepth", "1", "-type", "d", "-delete"]);
  }

  /** Signals only the agent, and waits until init has started the next one. */
  async restartAgent(signal: NodeJS.Signals): Promise<void> {
    const old = this.#agent();
    process.kill(old, signal);
    await until(`the next agent of ${this.name}`, () => (this.#agent() ?? old) !== old);
  }

  signalAgent(signal: NodeJS.Signals): void {
    process.kill(this.#agent(), signal);
  }

  /** Stops the agent, and keeps init from starting the next one. */
  async stopAgent(): Promise<Repair> {
    await this.#asRoot(": >/.init/hold");
    this.signalAgent("SIGTERM");
    await until(`the end of the agent of ${this.name}`, () => this.#agent() === undefined);
    return () => this.#asRoot("rm /.init/hold");
  }

  async fillRun(): Promise<Repair> {
    await this.#asRoot("! cat /dev/zero >/run/filler");
    return () => this.#asRoot("rm /run/filler");
  }

  /** Drops all packets from and to the node. */
  unplug(): Promise<Repair> {
    return this.#filter("", "drop", "drop");
  }

  /** Drops the node's packets as soon as another agent sends it a large one. With `outgoing`, the node still receives that and all others. */
  async failLinkAtLargePacket(directions: "both" | "outgoing") {
    const set = "set sprung { type nf_proto; flags dynamic; }";
    const drop = "meta nfproto @sprung drop";
    const springs = ["sport", "dport"].map(
      (port) => `tcp ${port} ${peerPort} meta length > ${largePacketBytes} add @sprung { meta nfproto };`,
    );
    return {
      remove: await this.#filter(
        set,
        `${springs.join(" ")} ${directions === "both" ? drop : "accept"}`,
        drop,
      ),
      hasSprung: async () => (await this.#nft("list set inet fault sprung")).includes("elements"),
    };
  }

  /** Returns the processes in the node's control groups. A zombie has no arguments. */
  processes(): Process[] {
    const read = (file: string): string => orUndefined(() => readFileSync(file, "utf8")) ?? "";
    return globSync(`${this.#cgroup.path}/**/cgroup.procs`)
      .flatMap((file) => read(file).match(/\d+/g) ?? [])
      .map((pid) => ({ pid: Number(pid), argv: read(`/proc/${pid}/cmdline`).split("\0") }));
  }

  async remove(): Promise<void> {
    await this.powerOff();
    await this.#cgroup.remove();
  }

  /** Returns the oldest process with the agent's arguments, because a child has them too until it executes its program. */
  #agent(): number | undefined {
    return this.processes().find(({ argv }) => argv[2] === "/usr/lib/provision/agent.mjs")?.pid;
  }

  async #asRoot(script: string): Promise<void> {
    const [file, ...args] = this.enter;
    await execa(file, [...args, "sh", "-ec", script]);
  }

  async #nft(commands: string): Promise<string> {
    const { name, rack } = this.#options;
    return (await rack.exec(rack.client(name), ["nft", "-f", "-"], { input: `${commands}\n` })).stdout;
  }

  /** Filters the packets on the node's cable. */
  async #filter(sets: string, incoming: string, outgoing: string): Promise<Repair> {
    await this.#nft(`table inet fault {
      ${sets}
      chain incoming { type filter hook input priority 0; iif lo accept; ${incoming}; }
      chain outgoing { type filter hook output priority 0; oif lo accept; ${outgoing}; }
    }`);
    return () => this.#nft("delete table inet fault");
  }

  async #loadOverlay(): Promise<void> {
    const { name, rack, directory } = this.#options;
    const host = rack.client(name);
    const curl = async (...args: string[]) => (await rack.exec(host, ["curl", "-fsS", ...args])).stdout;
    let script = "";
    await until(`a boot script for ${name}`, async () => {
      script = await curl(`http://10.77.0.1:8080/boot/${host.mac.replaceAll(":", "-")}/script.ipxe`);
      return script.includes("/overlay");
    });
    const archive = join(directory, "archive");
    const unpack = async (...args: string[]): Promise<void> => {
      await curl(...args);
      for (const { path, content, mode } of readArchive(readFileSync(archive))) {
        const file = join(directory, "overlay", path.replace("/provision/root", ""));
        mkdirSync(dirname(file), { recursive: true });
        writeFileSync(file, content, { mode });
      }
    };
    await bootWithCurl(unpack, script, archive);
  }
}
