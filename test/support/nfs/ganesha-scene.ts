import {
  chmodSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { createInterface } from "node:readline";
import { after, before } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { execa } from "execa";
import type { NfsStatus } from "../../../server/netboot/nfs/server.ts";
import { scaled, timeLimit } from "../general/time-limit.ts";

/**
 * NFS-Ganesha under our supervisor, in a network namespace, asked by libnfs's programs (Debian's libnfs-utils), which
 * speak NFSv4 without the kernel. Needs root. Importing this module registers the hooks that create and remove the namespace.
 */
const namespace = `provision-nfs-${process.pid}`;
export const address = "10.77.9.1";
export const directory = mkdtempSync("/tmp/provision-nfs-");
export const images = path.join(directory, "images");
export const shared = path.join(directory, "shared");
export const root = path.join(images, "debian-13/20260101-00000000/rootfs");

const config = {
  address,
  networks: [{ subnet: { base: "10.99.0.0", bits: 24 } }, { subnet: { base: "10.77.9.0", bits: 24 } }],
  imageStore: images,
  sharedDirectory: shared,
  stateDirectory: path.join(directory, "state"),
  nfs: { backend: "auto", clients: "nodes" },
  boot: { natAddresses: [] },
  ports: { dhcp: 67, bootServer: 4011, tftp: 69, http: 8080, nfs: 2049 },
};

export class Head {
  readonly process: ReturnType<typeof inNamespace>;
  readonly #lines: AsyncIterator<string>;

  /** `prefix` is a command that runs the head. */
  constructor(overrides: object = {}, prefix: readonly string[] = []) {
    const driver = fileURLToPath(import.meta.resolve("./nfs-head-driver.ts"));
    const settings = JSON.stringify({ ...config, ...overrides });
    this.process = inNamespace("env", [...prefix, process.execPath, driver, settings], { buffer: false });
    heads.push(this);
    this.#lines = createInterface({ input: this.process.stdout })[Symbol.asyncIterator]();
  }

  async answer<T>(): Promise<T> {
    const line = await this.#lines.next();
    return JSON.parse(String(line.value)) as T;
  }

  ask<T>(command: string): Promise<T> {
    this.process.stdin.write(`${command}\n`);
    return this.answer<T>();
  }

  status(): Promise<NfsStatus> {
    return this.ask("status");
  }

  /** As the machine's loss of power would, for the process alone. */
  async kill(): Promise<void> {
    this.process.kill("SIGKILL");
    await this.process;
  }
}

const heads: Head[] = [];

export function inNamespace(
  file: string,
  args: readonly string[],
  options: { buffer?: false; timeout?: number } = {},
) {
  return execa("ip", ["netns", "exec", namespace, file, ...args], { all: true, reject: false, ...options });
}

/** libnfs's programs end with 0 after some failures: what counts is what they print. */
export async function client(program: string, ...args: readonly string[]): Promise<string> {
  const result = await inNamespace(program, args, timeLimit(60));
  // libnfs never reclaims, so Ganesha's record of it would make every restart wait for the whole grace period.
  for (const record of globSync(path.join(directory, "state/nfs/recovery/v4recov/*")))
    rmSync(record, { recursive: true, force: true });
  return String(result.all);
}

export function url(file: string): string {
  return `nfs://${address}${file}?version=4`;
}

export function alive(pid: number): boolean {
  return existsSync(`/proc/${pid}/stat`) && !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
}

export async function until<T>(
  what: string,
  seconds: number,
  look: () => Promise<T | undefined> | T | undefined,
): Promise<T> {
  for (let attempt = 0; attempt < scaled(seconds) * 10; attempt += 1) {
    const seen = await look();
    if (seen !== undefined) return seen;
    await sleep(100);
  }
  throw new Error(`${what}: not within ${scaled(seconds)} s`);
}

export async function ganeshas(): Promise<string> {
  return (await execa("pgrep", ["-f", `ganesha.nfsd.*${directory}/`], { reject: false })).stdout;
}

before(async () => {
  chmodSync(directory, 0o755);
  mkdirSync(root, { recursive: true });
  writeFileSync(path.join(root, "secret"), "of root\n", { mode: 0o600 });
  await execa("ip", ["netns", "add", namespace]);
  await inNamespace("ip", ["link", "set", "lo", "up"]);
  await inNamespace("ip", ["address", "add", `${address}/24`, "dev", "lo"]);
});

after(async () => {
  for (const head of heads) head.process.kill("SIGKILL");
  const left = (await ganeshas()).split("\n").filter((pid) => pid !== "");
  for (const pid of left) process.kill(Number(pid), "SIGKILL");
  await execa("ip", ["netns", "delete", namespace], { reject: false });
  rmSync(directory, { recursive: true, force: true });
});
