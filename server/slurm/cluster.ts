import type { Hardware } from "../../common/contract.ts";
import type { Config } from "../config/config.ts";
import { mapInSlices } from "../lib/steps.ts";
import type { Directory } from "../model/directory.ts";
import { inherited } from "../model/inherited.ts";
import type { JobRules } from "../model/job-rules.ts";
import type { ClusterNode } from "../model/node.ts";
import { effectiveSettings } from "../model/settings/effective.ts";
import type { SlurmSetup } from "../model/slurm.ts";
import type { Contribution, FileSource } from "../nodeconfig/file-sources.ts";
import { isDefaultsName } from "./conf-syntax.ts";
import { SlurmDrains } from "./drains.ts";
import type { LastGood } from "./last-good.ts";
import { type SlurmLayout, slurmLayout } from "./layout.ts";
import { slurmNodeFiles } from "./node-files.ts";
import type { Site } from "./site.ts";
import { slurmConf, type SlurmNode } from "./slurm-conf.ts";

export type SlurmClusterDeps = {
  config: Config;
  headName: string;
  directory: Directory;
  store: {
    load: () => Promise<SlurmSetup | undefined>;
    save: (setup: SlurmSetup | undefined) => Promise<void>;
  };
  hardwareOf: (nodeIds: readonly number[]) => Promise<Map<number, Hardware>>;
};

/** Which nodes belong to Slurm, and the configuration that they get. `SlurmSupervisor` keeps that configuration current. */
export class SlurmCluster {
  readonly layout: SlurmLayout;
  readonly head: { name: string; address: string };
  /** True if this machine is one of two heads. */
  readonly hasTwoHeads: boolean;
  readonly drains = new SlurmDrains();
  /** Why the configuration is not current. */
  confError: string | undefined;
  /** True while `slurm disable` removes the settings of all nodes, when the controller's needs no longer matter. */
  isBeingDisabled = false;
  readonly #deps: SlurmClusterDeps;
  #setup: SlurmSetup | undefined;
  #published: Contribution | undefined;

  constructor(deps: SlurmClusterDeps) {
    this.#deps = deps;
    this.layout = slurmLayout(deps.config);
    this.hasTwoHeads = deps.config.isMember === true;
    this.head = { name: deps.headName, address: deps.config.address };
  }

  async load(): Promise<void> {
    this.#setup = await this.#deps.store.load();
  }

  /** Undefined while Slurm is disabled. */
  get setup(): SlurmSetup | undefined {
    return this.#setup;
  }

  /** Returns the inputs that the members and their settings depend on. */
  memberInputs(): readonly unknown[] {
    return [this.#setup, this.#deps.directory.revision()];
  }

  async save(setup: SlurmSetup | undefined): Promise<void> {
    await this.#deps.store.save(setup);
    if (setup?.mungeKey !== this.#setup?.mungeKey) this.#published = undefined;
    this.#setup = setup;
    this.confError = undefined;
  }

  /** Returns true if a node's settings make it a Slurm node. */
  isEnabled(node: ClusterNode, directory = this.#deps.directory): boolean {
    if (this.#setup === undefined) return false;
    const { slurm, boot } = effectiveSettings(node, directory);
    return boot !== "local" && (slurm?.enabled ?? this.#setup.allNodes);
  }

  /** An earlier release has accepted a node whose name Slurm reserves. It stays in the inventory, but out of Slurm. */
  isMember(node: ClusterNode): boolean {
    return this.isEnabled(node) && !isDefaultsName(node.name);
  }

  members(): ClusterNode[] {
    return this.#setup === undefined
      ? []
      : this.#deps.directory.nodes().filter((node) => this.isMember(node));
  }

  /** Returns the reference of the image that a node boots. */
  imageOf(node: ClusterNode): string {
    return inherited("image", node, this.#deps.directory, this.#deps.config).value;
  }

  /** Returns a node's rules for mexec. Slurm assumes that it has the node to itself, so the node is blocked unless it allows remote jobs. */
  mexecRules(nodeId: number, rules: JobRules): JobRules {
    const { directory } = this.#deps;
    const node = this.#setup === undefined ? undefined : directory.byId(nodeId);
    if (node === undefined || !this.isMember(node)) return rules;
    return effectiveSettings(node, directory).slurm?.allowMexec === true
      ? rules
      : { ...rules, blocked: true };
  }

  /** Returns the Slurm jobs that a drain or reboot of the node waits for. Undefined if there are none; `unknown` until Slurm has responded. */
  jobsOn(node: ClusterNode, rules: JobRules): number | "unknown" | undefined {
    if ((rules.drained ?? rules.rebooting) === undefined || !this.isMember(node)) return undefined;
    const jobs = this.drains.jobsOn(node.name, rules) ?? "unknown";
    return jobs === 0 ? undefined : jobs;
  }

  /** Renders slurm.conf for `members`, with the site's own lines. */
  async render(members: readonly ClusterNode[], site: Site, hasPmix: boolean): Promise<string> {
    const { directory, hardwareOf } = this.#deps;
    const hardware = await hardwareOf(members.map(({ id }) => id));
    const nodes = await mapInSlices(members, (node): SlurmNode => ({
      name: node.name,
      address: node.ip,
      groups: directory.lineage(node.groups).map(({ group }) => group.name),
      hardware: hardware.get(node.id),
      parameters: effectiveSettings(node, directory).slurm?.parameters ?? [],
    }));
    const hasOwnGresConf = (node: ClusterNode): boolean =>
      effectiveSettings(node, directory).files?.["/etc/slurm/gres.conf"] !== undefined;
    const hasGresConf =
      site.files.some(({ name }) => name === "gres.conf") ||
      (await mapInSlices(members, hasOwnGresConf)).includes(true);
    return slurmConf({ head: this.head, nodes, site: site.conf, hasPmix, hasGresConf });
  }

  /** Gives the nodes a configuration. Call it only with one that the controller has responded with. */
  publish({ conf, site }: LastGood): void {
    if (this.#setup === undefined) return;
    const key = Buffer.from(this.#setup.mungeKey, "base64");
    this.#published = slurmNodeFiles(Buffer.from(conf), site.files, key);
  }

  readonly fileSource: FileSource = {
    name: "slurm",
    inputs: () => [this.#setup, this.#published],
    of: (node) => {
      if (!this.isMember(node)) return undefined;
      // A running node then keeps the files that it has.
      if (this.#published === undefined)
        throw new Error(this.confError ?? "the controller has not started yet");
      return this.#published;
    },
  };
}
