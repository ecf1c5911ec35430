import { rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { type Accounts, noAccounts } from "../../common/accounts.ts";
import { messageOf } from "../lib/errors.ts";
import type { Log } from "../lib/log.ts";
import { hostArchitecture } from "../model/image-architecture.ts";
import type { ImageCatalog } from "../model/image.ts";
import type { JobRules } from "../model/job-rules.ts";
import type { ClusterNode } from "../model/node.ts";
import type { SlurmSetup } from "../model/slurm.ts";
import { type RunSlurm, slurmRunner, syntaxError, writeClient } from "./client.ts";
import type { SlurmCluster } from "./cluster.ts";
import { Controller, writeAccounts } from "./controller.ts";
import { makeDirectory, replaceFile, textOrEmpty } from "./files.ts";
import { type ControllerImage, controllerImage } from "./images.ts";
import { reservedKeysIn } from "./slurm-conf.ts";

export type SupervisorDeps = {
  cluster: SlurmCluster;
  catalog: ImageCatalog;
  /** Changes when a node may have reported other hardware. */
  hardwareRevision: () => number;
  accounts: () => Accounts | undefined;
  rulesOf: (nodeId: number) => JobRules;
  isUp: (node: ClusterNode) => boolean;
  searchPath: string;
  log: Log;
};

const tickMs = 1000;

/** This problem stays on display while the controller is started again. */
const exited = "slurmctld has exited";

/** Minimum time between two starts of the controller. It collects the changes of many nodes that boot, and limits a crash loop. */
const restartIntervalMs = 10_000;

type Running = {
  controller: Controller;
  conf: string;
  source: ControllerImage;
  setup: SlurmSetup;
  responds: boolean;
};

/** Runs the controller while Slurm is enabled, and applies changes of the inventory, the accounts and the job rules to it. */
export class SlurmSupervisor {
  readonly run: RunSlurm;
  readonly #deps: SupervisorDeps;
  readonly #stopping = new AbortController();
  #loop: Promise<void> | undefined;
  #running: Running | undefined;
  #startedAtMs = -Infinity;
  /** Why the controller is not running or not responding. */
  #problem = "not started yet";
  #members = { key: "", nodes: [] as ClusterNode[], references: [] as string[] };
  #source: { key: string; value: ControllerImage | undefined } | undefined;
  #configuredFor = "";
  #accounts: { root: string; value: Accounts } | undefined;
  /** True if there may be files to delete when Slurm is disabled. */
  #hasFiles = true;

  constructor(deps: SupervisorDeps) {
    this.#deps = deps;
    this.run = slurmRunner(deps.cluster.layout, this.#stopping.signal);
  }

  start(): void {
    this.#loop = this.#follow();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#loop;
    await this.#stopController("the head has stopped");
    rmSync(this.#deps.cluster.layout.runtime, { recursive: true, force: true });
  }

  status(): { running: boolean; detail: string } {
    const running = this.#running;
    if (running?.responds !== true) return { running: false, detail: this.#problem };
    const { image, slurmVersion } = running.source;
    return { running: true, detail: `slurmctld ${slurmVersion} from ${image.name}@${image.version}` };
  }

  /** Returns true if no image of the Slurm nodes can run the controller, so that no job can have started. */
  get lacksImage(): boolean {
    return this.#source !== undefined && this.#source.value === undefined;
  }

  async #follow(): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      try {
        await this.#tick();
      } catch (error) {
        if (this.#running !== undefined) this.#running.responds = false;
        if (!signal.aborted) this.#report(messageOf(error));
      }
      await sleep(tickMs, undefined, { signal }).catch(() => undefined);
    }
  }

  async #tick(): Promise<void> {
    const { cluster, rulesOf, isUp } = this.#deps;
    const { setup } = cluster;
    if (setup === undefined) return await this.#remove();
    this.#hasFiles = true;
    const { nodes } = this.#currentMembers();
    const source = this.#currentSource();
    if (source === undefined) {
      const reason =
        nodes.length === 0
          ? "there are no Slurm nodes"
          : `no image of the Slurm nodes has Slurm's packages for ${hostArchitecture}, the head's architecture; run provision slurm enable again`;
      cluster.confError = nodes.length === 0 ? undefined : reason;
      this.#configuredFor = "";
      cluster.drains.reset({ hasController: false });
      return await this.#stopController(reason);
    }
    this.#updateAccounts(source);
    await this.#keepRunning(setup, source);
    const running = this.#running;
    if (running === undefined) return;
    running.responds ||= await this.run("scontrol", "ping").then(
      () => true,
      () => false,
    );
    if (!running.responds) return;
    await cluster.drains.apply(
      nodes.map((node) => ({ name: node.name, rules: rulesOf(node.id), isUp: isUp(node) })),
      this.run,
    );
  }

  #currentMembers(): { nodes: readonly ClusterNode[]; references: readonly string[] } {
    const { cluster, hardwareRevision } = this.#deps;
    const key = `${cluster.membersRevision} ${hardwareRevision()}`;
    if (key !== this.#members.key) {
      const nodes = cluster.members();
      this.#members = { key, nodes, references: [...new Set(nodes.map((node) => cluster.imageOf(node)))] };
    }
    return this.#members;
  }

  #currentSource(): ControllerImage | undefined {
    const images = this.#members.references.flatMap(
      (reference) => this.#deps.catalog.find(reference, hostArchitecture) ?? [],
    );
    const key = images.map(({ root }) => root).join("\n");
    if (key !== this.#source?.key) this.#source = { key, value: controllerImage(images) };
    return this.#source.value;
  }

  #updateAccounts({ image: { root } }: ControllerImage): void {
    const value = this.#deps.accounts() ?? noAccounts;
    if (this.#accounts?.root === root && this.#accounts.value === value) return;
    writeAccounts(this.#deps.cluster.layout, root, value);
    this.#accounts = { root, value };
  }

  async #keepRunning(setup: SlurmSetup, source: ControllerImage): Promise<void> {
    const { cluster, searchPath, log } = this.#deps;
    const failure = this.#running?.controller.failure;
    if (failure !== undefined) await this.#stopController(`${exited}: ${failure}`);
    if (performance.now() - this.#startedAtMs < restartIntervalMs) return;
    await this.#configure(source);
    const { conf, layout, head } = cluster;
    if (conf === undefined) return this.#report(cluster.confError ?? "no configuration");
    const running = this.#running;
    if (
      running?.conf === conf &&
      running.source.image.root === source.image.root &&
      running.setup.mungeKey === setup.mungeKey
    )
      return;
    // Slurm reads its list of nodes only at the start. Jobs continue while the controller restarts.
    if (running !== undefined) await this.#stopController("restarting with a new configuration");
    writeClient(layout, source.image, conf);
    const input = {
      root: source.image.root,
      nodes: this.#members.nodes,
      conf,
      head,
      mungeKey: Buffer.from(setup.mungeKey, "base64"),
    };
    this.#startedAtMs = performance.now();
    this.#running = {
      controller: new Controller(layout, input, { searchPath, log }),
      conf,
      source,
      setup,
      responds: false,
    };
    if (running === undefined && !this.#problem.startsWith(exited)) this.#problem = "starting";
    cluster.drains.reset({ hasController: true });
  }

  /** Publishes a new slurm.conf if its inputs have changed. An invalid site file is replaced by the last valid one. */
  async #configure({ image }: ControllerImage): Promise<void> {
    const { cluster, log } = this.#deps;
    const { layout } = cluster;
    const site = textOrEmpty(layout.siteConf);
    const key = JSON.stringify([this.#members.key, image.root, site]);
    if (key === this.#configuredFor) return;
    const { nodes } = this.#members;
    const check = async (conf: string): Promise<string | undefined> =>
      conf === cluster.conf ? undefined : await syntaxError(layout, image, conf);
    const reserved = reservedKeysIn(site);
    const conf = await cluster.render(nodes, site);
    const error = reserved.length > 0 ? `${reserved.join(", ")} cannot be set` : await check(conf);
    if (error === undefined) {
      makeDirectory(layout.state, 0o700);
      replaceFile(layout.validSiteConf, site);
      cluster.publish(conf);
      cluster.confError = undefined;
    } else {
      const fallback = await cluster.render(nodes);
      const isSiteFault = fallback !== conf && (await check(fallback)) === undefined;
      if (isSiteFault) cluster.publish(fallback);
      cluster.confError = `${isSiteFault ? layout.siteConf : `the setting slurm.parameters or ${layout.siteConf}`} is invalid and was not applied: ${error}`;
      log.error({}, cluster.confError);
    }
    this.#configuredFor = key;
  }

  async #stopController(reason: string): Promise<void> {
    const running = this.#running;
    this.#running = undefined;
    this.#report(reason);
    await running?.controller.stop();
  }

  async #remove(): Promise<void> {
    if (!this.#hasFiles) return;
    const { layout } = this.#deps.cluster;
    if (this.#running !== undefined) await this.#stopController("Slurm is disabled");
    for (const directory of [layout.runtime, layout.state])
      rmSync(directory, { recursive: true, force: true });
    this.#accounts = undefined;
    this.#source = undefined;
    this.#problem = "not started yet";
    this.#hasFiles = false;
  }

  #report(problem: string): void {
    const { cluster, log } = this.#deps;
    if (problem !== this.#problem && cluster.setup !== undefined)
      log.info({ reason: problem }, "the Slurm controller is not available");
    this.#problem = problem;
  }
}
