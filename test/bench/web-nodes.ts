import { existsSync, mkdirSync, rmdirSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { execa, type ResultPromise } from "execa";
import type { FrontendRack } from "../support/frontend/frontend-rack.ts";
import { until } from "../support/general/until.ts";
import { ProcessorShares } from "./processor-share.ts";

type Work = "web" | "batch";

/** With the cpu controller in cgroup v1, agents need a second set of groups in v2 to read CPU times from. */
const unifiedRoot = "/sys/fs/cgroup/unified";

/**
 * Makes the nodes of a rack machines with one slow core, each with its agent and web-work.c. As under systemd, the web server and
 * batch work are in two control groups of equal weight.
 */
export class WebNodes {
  readonly #rack: FrontendRack;
  readonly #shares = new ProcessorShares();
  /** The words that start a program, by node and kind of work. */
  readonly #prefixes = new Map<string, string[]>();
  readonly #groups: string[] = [];
  readonly #servers: ResultPromise[] = [];
  #batch: ResultPromise[] = [];

  constructor(rack: FrontendRack) {
    this.#rack = rack;
  }

  async start(nodes: readonly string[], share: number): Promise<void> {
    const rack = this.#rack;
    const server = join(rack.directory, "web-work");
    await execa("cc", ["-O2", "-Wall", "-pthread", "-o", server, join(import.meta.dirname, "web-work.c")]);
    for (const [index, node] of nodes.entries()) {
      const limit = dirname(this.#shares.make(node));
      if (existsSync(join(limit, "cgroup.subtree_control")))
        writeFileSync(join(limit, "cgroup.subtree_control"), "+cpu");
      const [web = "", batch = ""] = (["web", "batch"] as const).map((work) =>
        this.#makeGroup(node, work, limit, index % 2),
      );
      this.#servers.push(this.#spawn(node, "web", [server]));
      await until(`${node} serves`, async () => (await rack.curl(node, "http://127.0.0.1:8080/")) === "ok");
      await rack.join(node, { web, batch, share });
    }
    this.#shares.set(share);
  }

  /** Runs two endless loops on each of these nodes, and on no others. */
  async setBatch(nodes: readonly string[]): Promise<void> {
    const ending = this.#batch;
    for (const child of ending) child.kill("SIGKILL");
    const loop = (node: string): ResultPromise =>
      this.#spawn(node, "batch", ["sh", "-c", "while :; do :; done"]);
    this.#batch = nodes.flatMap((node) => [loop(node), loop(node)]);
    await Promise.all(ending);
  }

  async dispose(): Promise<void> {
    await this.setBatch([]);
    for (const server of this.#servers) server.kill("SIGKILL");
    await Promise.all(this.#servers);
    for (const group of this.#groups) rmdirSync(group);
    this.#shares.dispose();
  }

  /** Returns the group in cgroup v2 that counts the work's CPU time. */
  #makeGroup(node: string, work: Work, limit: string, core: number): string {
    const groups = [join(limit, work)];
    if (existsSync(unifiedRoot)) groups.push(join(unifiedRoot, `${basename(limit)}-${work}`));
    for (const group of groups) mkdirSync(group);
    this.#groups.push(...groups);
    const enter = `${groups.map((group) => `echo $$ >${group}/cgroup.procs; `).join("")}exec "$@"`;
    const prefix = ["sh", "-ec", enter, "sh", "taskset", "-c", `${core}`, ...this.#rack.inside(node)];
    this.#prefixes.set(`${node} ${work}`, prefix);
    return groups.at(-1) ?? "";
  }

  #spawn(node: string, work: Work, argv: readonly string[]): ResultPromise {
    return this.#rack.spawn([...(this.#prefixes.get(`${node} ${work}`) ?? []), ...argv]);
  }
}
