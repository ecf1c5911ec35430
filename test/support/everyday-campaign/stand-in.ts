import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, openSync, rmSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { execa } from "execa";
import { createPrivateCgroup } from "../general/private-cgroup.ts";
import type { Machine } from "./site.ts";

/** `driver` is the bundle of stand-in-driver.ts. */
type StandInOptions = Pick<Machine, "label" | "mac" | "settings"> &
  Record<"namespace" | "directory" | "driver" | "headUrl", string>;

/** A machine that is a network namespace, with a loop device as its disk. */
export class StandIn implements Machine {
  readonly label: string;
  mac: string;
  readonly settings: Machine["settings"];
  readonly log: string[] = [];
  readonly #options: StandInOptions;
  readonly #root: string;
  readonly #cgroup = createPrivateCgroup();
  /** The open descriptor of each disk, by its kernel name. */
  readonly #disks = new Map<string, number>();
  #isOn = false;
  #boots = Promise.resolve();
  #driver: ChildProcess | undefined;
  /** The last driver whose system has started. */
  #running: ChildProcess | undefined;

  constructor(options: StandInOptions) {
    this.#options = options;
    this.label = options.label;
    this.mac = options.mac;
    this.settings = options.settings;
    this.#root = join(options.directory, options.label);
  }

  async addDisk(size: string): Promise<void> {
    const file = `${this.#root}.disk`;
    await execa("truncate", ["--size", size, file]);
    const { stdout } = await execa("losetup", ["--find", "--show", "--partscan", file]);
    this.#disks.set(stdout.replace("/dev/", ""), openSync(stdout, "r"));
    // The kernel detaches an open device when it is closed, which also happens if this process is killed.
    await execa("losetup", ["--detach", stdout]);
  }

  isOn(): boolean {
    return this.#isOn;
  }

  async switchPower(state: "on" | "off"): Promise<void> {
    if (state === "on" && this.#isOn) return;
    this.#isOn = false;
    this.#driver?.kill("SIGKILL");
    await this.#boots;
    if (state === "off") return;
    this.#isOn = true;
    this.#boots = this.#keepBooting();
  }

  pressPowerButton(): void {
    this.#driver?.kill("SIGTERM");
  }

  async exchange(mac: string): Promise<void> {
    await execa("ip", ["-n", this.#options.namespace, "link", "set", "eth0", "address", mac]);
    this.mac = mac;
  }

  async renewLease(): Promise<void> {
    await this.sh("kill -USR1 $(cat dhcp.pid)");
  }

  async sh(script: string): Promise<string | undefined> {
    if (this.#driver === undefined || this.#driver !== this.#running) return undefined;
    const enter = [...this.#cgroup.enter, "nsenter", `--target=${this.#driver.pid}`, "--net", "--mount"];
    const env = {
      PATH: `${this.#root}/usr/lib/provision:${process.env["PATH"]}`,
      PROVISION_AGENT_SOCKET: join(this.#root, "agent.sock"),
    };
    const [file, ...args] = [...enter, "sh", "-c", `cd ${this.#root} && { ${script}\n}`];
    const { failed, stdout } = await execa(file, args, { env, reject: false, stdin: "ignore" });
    return failed ? undefined : stdout;
  }

  async remove(): Promise<void> {
    await this.switchPower("off");
    await this.#cgroup.remove();
    for (const descriptor of this.#disks.values()) closeSync(descriptor);
  }

  async #keepBooting(): Promise<void> {
    const { namespace, driver, headUrl } = this.#options;
    const enter = [...this.#cgroup.enter, "nsenter", `--net=/run/netns/${namespace}`, "unshare", "--mount"];
    while (this.#isOn) {
      rmSync(this.#root, { recursive: true, force: true });
      mkdirSync(this.#root);
      const [file, ...args] = [...enter, process.execPath, "--no-warnings", driver, headUrl, this.mac];
      const child = spawn(file, [...args, this.#root, ...this.#disks.keys()], {
        stdio: ["ignore", "pipe", "pipe"],
      });
      this.#driver = child;
      for (const input of [child.stdout, child.stderr])
        createInterface({ input }).on("line", (line) => {
          this.log.push(line);
          if (line === "running") this.#running = child;
        });
      const [exitCode, signal] = await once(child, "exit");
      this.#driver = undefined;
      await this.#cgroup.kill();
      await execa("ip", ["-n", namespace, "-4", "address", "flush", "dev", "eth0"]);
      if (exitCode === 0 || signal === "SIGTERM") this.#isOn = false;
    }
  }
}
