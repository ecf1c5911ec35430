import type { Hooks } from "../../features/hooks.ts";
import type { Directory } from "../../state/model/directory.ts";
import { nodesOfRange } from "../../state/model/node-lookup.ts";
import type { ChangeResponse } from "../../state/model/responses/changes.ts";
import type { NodeNics } from "../nics/node-nics.ts";
import type { HealthDrains } from "./drains.ts";
import type { NodeChecks } from "./node-checks.ts";

type Deps = {
  directory: Directory;
  nodeChecks: NodeChecks;
  healthDrains: HealthDrains;
  nodeNics: NodeNics;
  hooks: readonly Pick<Hooks, "hardwareRefusals">[];
};
type Request = { range: string; dryRun?: boolean };

/** The administrator's actions on health checks. */
export class HealthUseCases {
  readonly #deps: Deps;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Makes the hardware that each node reported last the expected one. @throws AppError if the range is invalid */
  async acceptHardware({ range, dryRun = false }: Request): Promise<ChangeResponse> {
    const { directory, nodeChecks, healthDrains, nodeNics, hooks } = this.#deps;
    const all = nodesOfRange(range, directory).map((node) => ({
      node,
      changes: [...nodeChecks.changesOf(node), ...nodeNics.changesOf(node)],
    }));
    const { differing = [], unchanged = [] } = Object.groupBy(all, ({ changes }) =>
      changes.length > 0 ? "differing" : "unchanged",
    );
    const nodes = differing.map(({ node }) => node);
    const failed = (
      await Promise.all(hooks.map(async (each) => (await each.hardwareRefusals?.(nodes)) ?? []))
    ).flat();
    const refused = new Set(failed.map(({ name }) => name));
    const changed = differing.filter(({ node }) => !refused.has(node.name));
    if (!dryRun && changed.length > 0) {
      await nodeNics.accept(changed.map(({ node }) => node));
      await nodeChecks.accept(changed.map(({ node }) => node));
      await healthDrains.update();
    }
    return {
      dryRun,
      changed: changed.map(({ node }) => node.name),
      unchanged: unchanged.map(({ node }) => node.name),
      failed,
      lines: changed.flatMap(({ node, changes }) =>
        changes.map(({ subject, message }) => `${node.name}: ${subject}: ${message}`),
      ),
    };
  }
}
