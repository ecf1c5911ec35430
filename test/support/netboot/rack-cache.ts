import { appendFileSync, chmodSync, globSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { execa } from "execa";
import type { ComponentStatus, StatusResponse } from "../../../server/state/model/responses/head.ts";
import { type CommandResult, expectSuccess } from "../lab/boot-lab.ts";
import { readFromHead } from "../head/head-socket.ts";
import { temporaryDirectory } from "../general/temporary.ts";
import { until } from "../general/until.ts";

export const cacheAddress = "10.77.0.5";
export const cacheName = `${cacheAddress}:8081`;

/** A head on 10.77.0.0/24, in a lab or in a rack of namespaces. */
export type CachedHead = {
  config: string;
  socket: string;
  provision: (...words: string[]) => Promise<CommandResult>;
};

export type TestCache = {
  /** Returns the files in which nginx has stored the slices of the URLs that contain `text`, largest first. */
  slicesOf: (text: string) => string[];
  /** Returns what nginx has logged. */
  log: () => string;
  stop: () => Promise<void>;
};

/** Names the cache in the head's configuration. A running head needs a restart. */
export function configureCache({ config }: Pick<CachedHead, "config">): void {
  appendFileSync(config, `\ncache: http://${cacheName}\n`);
}

/** Runs Debian's nginx in a namespace that has `cacheAddress`, with the unchanged output of `provision cache config`. */
export async function startCache(t: TestContext, head: CachedHead, namespace: string): Promise<TestCache> {
  const directory = temporaryDirectory(t);
  // The workers of nginx do not run as root.
  chmodSync(directory, 0o755);
  const [config, files] = [join(directory, "nginx.conf"), join(directory, "files")];
  const printed = expectSuccess(await head.provision("cache", "config", "--directory", files), [
    "cache",
    "config",
  ]);
  writeFileSync(config, printed.stdout);
  const words = ["nginx", "-c", config, "-g", `daemon off; pid ${directory}/pid;`];
  const nginx = execa("ip", ["netns", "exec", namespace, ...words], { reject: false });
  let log = "";
  nginx.stderr.on("data", (chunk: Buffer) => (log += chunk.toString()));
  const stop = async (): Promise<void> => {
    nginx.kill();
    await nginx;
  };
  t.after(stop);
  const slicesOf = (text: string): string[] =>
    globSync(`${files}/*/*/*`)
      .filter((file) => readFileSync(file).subarray(0, 1000).includes(text))
      .toSorted((left, right) => statSync(right).size - statSync(left).size);
  return { slicesOf, log: () => log, stop };
}

/** Waits until the head's status of its caches passes the test. */
export async function cachesWhen(
  { socket }: Pick<CachedHead, "socket">,
  passes: (status: ComponentStatus) => boolean,
): Promise<void> {
  let status: ComponentStatus | undefined;
  await until("the state of the caches", async () => {
    const { parts } = await readFromHead<StatusResponse>(socket, "/api/v1/status");
    status = parts.find(({ name }) => name === "caches");
    return status !== undefined && passes(status);
  }).catch((error: unknown) => {
    throw new Error(`the caches' state is ${JSON.stringify(status)}`, { cause: error });
  });
}

export const isVerified = ({ counters }: ComponentStatus): boolean => counters["verified"] === 1;

/** Inverts one bit in the middle of a file. */
export function damage(file: string): void {
  const bytes = readFileSync(file);
  const middle = bytes.length >> 1;
  bytes.writeUInt8(bytes.readUInt8(middle) ^ 1, middle);
  writeFileSync(file, bytes);
}
