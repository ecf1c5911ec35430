import { writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import type { ResultPromise } from "execa";
import type { GossipFile } from "./gossip-driver.ts";
import type { Rack } from "../network/netns.ts";

const driver = fileURLToPath(import.meta.resolve("./gossip-driver.ts"));

const gossipKeyHex = "5a".repeat(32);

/** Names of members 1 to `count` and their places in a rack. */
export function gossipClients(count: number): { name: string; address: string }[] {
  return Array.from({ length: count }, (_each, index) => ({
    name: `m${index + 1}`,
    address: `10.77.0.${index + 11}/24`,
  }));
}

/** What drivers read, with these members in it. */
export function writeMembership(file: string, ids: readonly number[]): void {
  const content: GossipFile = {
    keys: [{ id: 1, hex: gossipKeyHex }],
    peers: ids.map((id) => ({ id, name: `m${id}`, address: `10.77.0.${id + 10}`, role: "node" })),
  };
  writeFileSync(file, JSON.stringify(content));
}

/** The gossip of one member, in a process of its own in a namespace of its own. */
export class GossipProcess {
  readonly child: ResultPromise;
  /** All that it said so far. */
  readonly lines: string[] = [];
  readonly #waiting = new Set<{ isIt: (line: string) => boolean; resolve: (line: string) => void }>();

  constructor(rack: Rack, { file, id, incarnation = 1 }: { file: string; id: number; incarnation?: number }) {
    const argv = [
      process.execPath,
      "--disable-warning=ExperimentalWarning",
      driver,
      file,
      `${id}`,
      `${incarnation}`,
    ];
    this.child = rack.spawn(rack.client(`m${id}`), argv, { buffer: false, stderr: "inherit" });
    if (this.child.stdout === null) throw new Error("no output to read");
    createInterface({ input: this.child.stdout }).on("line", (line) => this.#heard(line));
  }

  /** The next line that is it. */
  async next(isIt: (line: string) => boolean): Promise<string> {
    const { promise, resolve } = Promise.withResolvers<string>();
    this.#waiting.add({ isIt, resolve });
    return await promise;
  }

  /** Until it knows these states of others: `2:alive 3:dead`. */
  async knows(states: string): Promise<void> {
    const wanted = states.split(" ");
    const isIt = (line: string): boolean =>
      line.startsWith("states") && wanted.every((each) => line.split(" ").includes(each));
    const last = this.lines.findLast((line) => line.startsWith("states"));
    if (last === undefined || !isIt(last)) await this.next(isIt);
  }

  async killed(): Promise<void> {
    this.child.kill("SIGKILL");
    await this.child;
  }

  /** `ages … cpu …`, as it says them when asked. */
  async figures(): Promise<{ ageMs: number; cpuSeconds: number }> {
    const answer = this.next((line) => line.startsWith("ages"));
    this.child.kill("SIGUSR2");
    const [, age, , cpu] = (await answer).split(" ");
    return { ageMs: Number(age), cpuSeconds: Number(cpu) };
  }

  #heard(line: string): void {
    this.lines.push(line);
    for (const waiting of this.#waiting) {
      if (!waiting.isIt(line)) continue;
      this.#waiting.delete(waiting);
      waiting.resolve(line);
    }
  }
}
