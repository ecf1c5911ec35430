import { once } from "node:events";
import { mkdirSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { execa, type ResultPromise } from "execa";
import { keepAlive } from "../../../server/features/test-beds/lab/ssh.ts";
import { lastLines } from "../../../server/base/os/processes.ts";
import { describeTree } from "../general/file-tree.ts";
import { type HeadDisk, writeHeadDisk } from "./head-disk.ts";
import { createRack, type Rack } from "../network/netns.ts";
import { scaled } from "../general/time-limit.ts";

export const headAddress = "10.77.0.1";
/** Another machine on the network of the head's eth0. */
export const siteAddress = "10.77.0.2";
export const nodeAddress = "10.77.0.11";
export const nodeMac = "52:54:00:77:00:11";

/** A Debian virtual machine with systemd, and diskless machines on a bridge with it. There is no route to the outside. */
export class HeadVm {
  readonly #directory: string;
  readonly #rack: Rack;
  readonly #nodeBridge: string;
  readonly #nodes = new Map<string, ResultPromise>();
  #head: ResultPromise | undefined;

  private constructor(directory: string, rack: Rack, nodeBridge: string) {
    this.#directory = directory;
    this.#rack = rack;
    this.#nodeBridge = nodeBridge;
  }

  /**
   * Builds the disk in `directory` and starts the machine, which also has the empty disk /dev/vdb. Root's own key is the one with
   * which `run` logs in. With `nodesOnEth1`, the nodes are behind a second NIC that has no address yet, in the tutorial's subnet.
   */
  static async start(directory: string, disk: HeadDisk, { nodesOnEth1 = false } = {}): Promise<HeadVm> {
    const key = join(directory, "key");
    await execa("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", key]);
    const files = [
      ...disk.files,
      { path: "/root/.ssh/id_ed25519", source: key },
      { path: "/root/.ssh/id_ed25519.pub", source: `${key}.pub` },
      { path: "/root/.ssh/authorized_keys", source: `${key}.pub` },
      {
        path: "/etc/systemd/network/10-eth0.network",
        content: `[Match]\nName=eth0\n[Network]\nAddress=${headAddress}/24\nLinkLocalAddressing=no\n`,
      },
    ];
    await writeHeadDisk(join(directory, "disk.raw"), { ...disk, files });
    writeFileSync(join(directory, "spare.raw"), "");
    truncateSync(join(directory, "spare.raw"), 2 ** 30);
    const networks = [
      { name: "br0", address: `${siteAddress}/24` },
      { name: "br1", address: "10.0.1.254/24" },
    ];
    const vm = new HeadVm(
      directory,
      await createRack({ clients: [], networks }),
      nodesOnEth1 ? "br1" : "br0",
    );
    await vm.bootHead();
    return vm;
  }

  /** Powers the head on. If it runs, this first cuts its power. */
  async bootHead(): Promise<void> {
    this.#head?.kill("SIGKILL");
    await this.#head;
    await this.disconnect(headAddress);
    const eth0 = await this.#nic("52:54:00:77:00:01", "br0");
    const eth1 = this.#nodeBridge === "br1" ? await this.#nic("52:54:00:77:00:02", "br1") : [];
    const drives = ["disk.raw", "spare.raw"].flatMap((name) => [
      "-drive",
      `file=${join(this.#directory, name)},format=raw,if=virtio,cache=unsafe`,
    ]);
    this.#head = this.#qemu("head", [...eth0, ...eth1, "-m", "1536", ...drives]);
  }

  /** Powers a node on, or off and on again. */
  async bootNode(mac = nodeMac, serial?: string): Promise<void> {
    await this.powerOffNode(mac);
    await this.disconnect(nodeAddress);
    const nic = await this.#nic(mac, this.#nodeBridge);
    const smbios = serial === undefined ? [] : ["-smbios", `type=1,serial=${serial}`];
    this.#nodes.set(
      mac,
      this.#qemu(mac, [...nic, ...smbios, "-m", "640", "-boot", "order=n,reboot-timeout=5000"]),
    );
  }

  async powerOffNode(mac: string): Promise<void> {
    this.#nodes.get(mac)?.kill("SIGKILL");
    await this.#nodes.get(mac);
  }

  /** Closes the shared SSH connection to a machine. After a reset, the next command would wait for that connection's timeout. */
  async disconnect(address: string): Promise<void> {
    await execa(...this.#ssh(address, ["-O", "exit"]), { reject: false });
  }

  /** Runs a program at `siteAddress`, and rejects if it fails. */
  async runOnSite(argv: readonly string[]): Promise<void> {
    await this.#rack.exec(this.#rack.head, argv);
  }

  /** Starts a program at `siteAddress`. */
  spawnOnSite(argv: readonly string[]): void {
    void this.#rack.spawn(this.#rack.head, argv);
  }

  /** Runs a shell script as root, and returns its output. Rejects if a command in it fails. */
  async run(address: string, script: string): Promise<string> {
    const { stdout } = await execa(...this.#ssh(address, [], `set -e\n${script}`), {
      stdin: "ignore",
      timeout: scaled(600_000),
    });
    return stdout;
  }

  /** Repeats a script until it succeeds. The limit only detects a hang. */
  async waitFor(address: string, script: string): Promise<string> {
    const deadline = performance.now() + scaled(600_000);
    for (;;) {
      const startMs = performance.now();
      try {
        return await this.run(address, script);
      } catch (error) {
        if (performance.now() > deadline)
          throw new Error(`timed out; the consoles end with:\n${this.#consoles()}`, { cause: error });
      }
      // The attempts compete with the awaited work for the machine's only processor.
      await sleep(Math.min(2000 + performance.now() - startMs, 15_000));
    }
  }

  /** Describes the head's file system. The host reads the frozen disk, which is much faster than the emulated machine. */
  async describeFiles(skip: RegExp): Promise<Record<string, string>> {
    const copy = join(this.#directory, "files");
    mkdirSync(copy);
    const freeze = execa(
      ...this.#ssh(headAddress, [], "fsfreeze -f / && echo frozen && read -r _; fsfreeze -u /"),
    );
    await Promise.race([once(freeze.stdout, "data"), freeze]);
    try {
      const disk = `${join(this.#directory, "disk.raw")}?offset=${2 ** 20}`;
      await execa("debugfs", ["-R", `rdump / ${copy}`, disk]);
    } finally {
      freeze.stdin.end();
      await freeze;
    }
    const tree = describeTree(copy, skip);
    rmSync(copy, { recursive: true });
    return tree;
  }

  async stop(): Promise<void> {
    await this.#rack.dispose();
  }

  /** Returns QEMU's arguments for a NIC on a bridge. */
  async #nic(mac: string, bridge: string): Promise<string[]> {
    const tap = `t${mac.replaceAll(":", "")}`;
    // Unless its MAC address is set, a bridge takes that of a port, and changes it when another port joins.
    const script = `ip link show ${tap} || ip tuntap add ${tap} mode tap
      ip link set ${tap} master ${bridge} up
      ip link set ${bridge} address 52:54:00:77:00:f${bridge.at(-1)}`;
    await this.#rack.exec(this.#rack.head, ["sh", "-ec", script]);
    const netdev = `tap,id=${tap},ifname=${tap},script=no,downscript=no`;
    return ["-netdev", netdev, "-device", `virtio-net-pci,netdev=${tap},mac=${mac}`];
  }

  #qemu(name: string, args: readonly string[]): ResultPromise {
    return this.#rack.spawn(
      this.#rack.head,
      [
        ["setpriv", "--pdeathsig", "KILL"],
        ["qemu-system-x86_64", "-nodefaults", "-display", "none", "-machine", "pc,graphics=off"],
        ["-accel", "tcg,tb-size=512", "-cpu", "qemu64", "-device", "virtio-rng-pci"],
        ["-serial", `file:${join(this.#directory, `${name}.console`)}`],
        args,
      ].flat(),
      // Linux shares the processor between sessions, so the head and its node each need one, as a lab's machines have.
      { detached: true },
    );
  }

  #ssh(address: string, flags: readonly string[], script?: string): [string, string[]] {
    const options = [
      "BatchMode=yes",
      "LogLevel=ERROR",
      "StrictHostKeyChecking=no",
      "UserKnownHostsFile=/dev/null",
      "ConnectTimeout=120",
      ...Object.entries(keepAlive).map((option) => option.join("=")),
      "ControlMaster=auto",
      "ControlPersist=yes",
      `ControlPath=${join(this.#directory, address)}`,
    ].flatMap((option) => ["-o", option]);
    const ssh = ["ssh", "-F", "/dev/null", "-i", join(this.#directory, "key"), ...options, ...flags];
    const remote = [`root@${address}`, ...(script === undefined ? [] : [script])];
    return ["ip", ["netns", "exec", this.#rack.head.namespace, ...ssh, ...remote]];
  }

  #consoles(): string {
    return ["head", ...this.#nodes.keys()]
      .map((name) => lastLines(join(this.#directory, `${name}.console`), 15))
      .join("\n\n");
  }
}
