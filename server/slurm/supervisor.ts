import { rmSync } from "node:fs";
import { type Accounts, noAccounts } from "../../common/accounts.ts";
import { messageOf } from "../lib/errors.ts";
import type { Log } from "../lib/log.ts";
import { reconcile } from "../lib/reconcile.ts";
import { hostArchitecture } from "../model/image-architecture.ts";
import type { ImageCatalog, ImageVersion } from "../model/image.ts";
import type { JobRules } from "../model/job-rules.ts";
import type { ClusterNode } from "../model/node.ts";
import type { SlurmSetup } from "../model/slurm.ts";
import { readIfExists } from "../os/files.ts";
import { Supervisor } from "../os/supervisor.ts";
import { pause } from "../os/timers.ts";
import { type RunSlurm, slurmRunner, syntaxError } from "./client.ts";
import type { SlurmCluster } from "./cluster.ts";
import { type ControllerInput, controllerProgram, writeAccounts } from "./controller.ts";
import { makeDirectory, replaceReadable } from "./files.ts";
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

/** Minimum time between two configurations of the controller. It collects the changes of many nodes that boot. */
const restartIntervalMs = 10_000;

const notStarted = "not started yet";

/** Runs the controller while Slurm is enabled, and applies changes of the inventory, the accounts and the job rules to it. */
export class SlurmSupervisor {
  readonly run: RunSlurm;
  readonly #deps: SupervisorDeps;
  readonly #controller: Supervisor<ControllerInput>;
  readonly #stopping = new AbortController();
  #loop: Promise<void> | undefined;
  #applied: (ControllerInput & ControllerImage) | undefined;
  #appliedAtMs = -Infinity;
  /** Why the controller cannot run, or why the last command to it failed. */
  #problem: string | undefined = notStarted;
  #lacksImage = false;
  /** True if there may be files to delete when Slurm is disabled. */
  #hasFiles = true;

  readonly #members = reconcile({
    inputs: () => [...this.#deps.cluster.memberInputs(), this.#deps.hardwareRevision()],
    run: () => {
      const { cluster } = this.#deps;
      const nodes = cluster.members();
      return { nodes, references: [...new Set(nodes.map((node) => cluster.imageOf(node)))] };
    },
  });

  readonly #source = reconcile({
    inputs: (images: readonly ImageVersion[]) => images.map(({ root }) => root),
    run: controllerImage,
  });

  readonly #writeAccounts = reconcile({
    inputs: (root: string, accounts: Accounts) => [root, accounts],
    run: (root, accounts) => writeAccounts(this.#deps.cluster.layout, root, accounts),
  });

  readonly #configure = reconcile({
    inputs: (image: ImageVersion, site: string) => [this.#members(), image.root, site],
    run: (image, site) => this.#publish(image, site),
  });

  constructor(deps: SupervisorDeps) {
    this.#deps = deps;
    const { cluster, searchPath, log } = deps;
    const { layout, drains } = cluster;
    this.run = slurmRunner(layout, this.#stopping.signal);
    const onStart = (): void => drains.reset({ hasController: true });
    const program = controllerProgram({ layout, run: this.run, onStart, searchPath, log });
    this.#controller = new Supervisor(program, log);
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
    const { state, message } = this.#controller.status();
    if (state !== "running" || this.#problem !== undefined || this.#applied === undefined)
      return { running: false, detail: this.#problem ?? message ?? "starting" };
    const { image, slurmVersion } = this.#applied;
    return { running: true, detail: `slurmctld ${slurmVersion} from ${image.name}@${image.version}` };
  }

  /** Returns true if no image of the Slurm nodes can run the controller, so that no job can have started. */
  get lacksImage(): boolean {
    return this.#lacksImage;
  }

  async #follow(): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      try {
        await this.#tick();
      } catch (error) {
        if (!signal.aborted) this.#report(messageOf(error));
      }
      await pause(tickMs, signal);
    }
  }

  async #tick(): Promise<void> {
    const { cluster, catalog, accounts, rulesOf, isUp } = this.#deps;
    const { setup } = cluster;
    if (setup === undefined) return await this.#remove();
    this.#hasFiles = true;
    const { nodes, references } = this.#members();
    const source = this.#source(references.flatMap((each) => catalog.find(each, hostArchitecture) ?? []));
    this.#lacksImage = source === undefined;
    if (source === undefined) {
      const reason =
        nodes.length === 0
          ? "there are no Slurm nodes"
          : `no image of the Slurm nodes has Slurm's packages for ${hostArchitecture}, the head's architecture; run provision slurm enable again`;
      cluster.confError = nodes.length === 0 ? undefined : reason;
      this.#configure.invalidate();
      cluster.drains.reset({ hasController: false });
      return await this.#stopController(reason);
    }
    this.#writeAccounts(source.image.root, accounts() ?? noAccounts);
    const isDue = performance.now() - this.#appliedAtMs >= restartIntervalMs;
    const restarts = isDue && (await this.#apply(setup, source));
    if (!restarts && this.#controller.status().state === "running") {
      await cluster.drains.apply(
        nodes.map((node) => ({ name: node.name, rules: rulesOf(node.id), isUp: isUp(node) })),
        this.run,
      );
    }
    this.#problem = undefined;
  }

  /** Returns true if the controller restarts with a new configuration. */
  async #apply({ mungeKey }: SlurmSetup, source: ControllerImage): Promise<boolean> {
    await this.#configure(source.image, readIfExists(this.#deps.cluster.layout.siteConf) ?? "");
    const { conf, confError, head } = this.#deps.cluster;
    if (conf === undefined) throw new Error(confError ?? "no configuration");
    const last = this.#applied;
    if (last?.conf === conf && last.image.root === source.image.root && last.mungeKey === mungeKey)
      return false;
    this.#applied = { ...source, nodes: this.#members().nodes, conf, head, mungeKey };
    this.#appliedAtMs = performance.now();
    // The controller may never respond, and the next configuration must not wait for it. Its status shows a failure.
    this.#controller.apply(this.#applied).catch(() => undefined);
    return true;
  }

  /** Publishes a new slurm.conf. An invalid site file is replaced by the last valid one. */
  async #publish(image: ImageVersion, site: string): Promise<void> {
    const { cluster, log } = this.#deps;
    const { layout } = cluster;
    const { nodes } = this.#members();
    const check = async (conf: string): Promise<string | undefined> =>
      conf === cluster.conf ? undefined : await syntaxError(layout, image, conf);
    const reserved = reservedKeysIn(site);
    const conf = await cluster.render(nodes, site);
    const error = reserved.length > 0 ? `${reserved.join(", ")} cannot be set` : await check(conf);
    if (error === undefined) {
      makeDirectory(layout.state, 0o700);
      replaceReadable(layout.validSiteConf, site);
      cluster.publish(conf);
      cluster.confError = undefined;
    } else {
      const fallback = await cluster.render(nodes);
      const isSiteFault = fallback !== conf && (await check(fallback)) === undefined;
      if (isSiteFault) cluster.publish(fallback);
      cluster.confError = `${isSiteFault ? layout.siteConf : `the setting slurm.parameters or ${layout.siteConf}`} is invalid and was not applied: ${error}`;
      log.error({}, cluster.confError);
    }
  }

  async #stopController(reason: string): Promise<void> {
    this.#applied = undefined;
    this.#report(reason);
    await this.#controller.stop();
  }

  async #remove(): Promise<void> {
    if (!this.#hasFiles) return;
    const { layout } = this.#deps.cluster;
    await this.#stopController("Slurm is disabled");
    for (const directory of [layout.runtime, layout.state])
      rmSync(directory, { recursive: true, force: true });
    this.#writeAccounts.invalidate();
    this.#lacksImage = false;
    this.#problem = notStarted;
    this.#hasFiles = false;
  }

  #report(problem: string): void {
    const { cluster, log } = this.#deps;
    if (problem !== this.#problem && cluster.setup !== undefined)
      log.info({ reason: problem }, "the Slurm controller is not available");
    this.#problem = problem;
  }
}
