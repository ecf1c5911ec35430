import { exceedsLimit, limits } from "../../base/lib/limits.ts";
import type { Description } from "../model/description.ts";
import type { Directory } from "../model/directory.ts";
import { existingNodesOfRange } from "../model/node-lookup.ts";
import type { Change } from "./change.ts";
import { diffService, isEmptyDiff } from "./diff.ts";
import { below, type Report } from "./validate/report.ts";
import { readService, validateBackends, validateListen } from "./validate/services.ts";

export type ServiceChange = Required<Pick<Change, "savedServices" | "removedServices" | "checkedServices">>;

/**
 * Computes and validates the change to the services. `proposed` has the resulting nodes and groups. Error paths start with `service` and
 * the name. A rollback restores a range even if it selects no node, because removing nodes can lead to that state.
 */
export function planServices(
  {
    services = [],
    keepsServices,
    merge = keepsServices,
    isFormer,
  }: Pick<Description, "services" | "keepsServices" | "merge" | "isFormer">,
  { stored, proposed }: { stored: Directory; proposed: Directory },
  report: Report,
): ServiceChange {
  const names = new Set(services.map(({ name }) => name));
  const omitted = stored.services().filter(({ name }) => !names.has(name));
  const kept = merge === true ? omitted : [];
  const excess = services[limits.services - kept.length];
  if (excess !== undefined) {
    report(
      ["service", excess.name],
      `with this service, the inventory ${exceedsLimit(limits.services, "services")}`,
    );
    return { savedServices: [], removedServices: [], checkedServices: [] };
  }
  for (const { name, nodes } of kept) {
    if (proposed !== stored && existingNodesOfRange(nodes, stored).length > 0)
      validateBackends(nodes, proposed, false, below(report, ["service", name]));
  }
  const given = services.flatMap((described) => {
    const own = below(report, ["service", described.name]);
    const before = stored.service(described.name);
    const fields = merge === true ? { ...before, ...described } : described;
    if (isFormer !== true && fields.nodes !== undefined)
      validateBackends(fields.nodes, proposed, fields.nodes !== before?.nodes, own);
    const after = readService(fields, own);
    return after === undefined ? [] : [{ before, after }];
  });
  // Services that keep their address come first, so that a conflict is reported at the entry that causes it.
  const { moved = [], unmoved = [] } = Object.groupBy(given, ({ before, after }) =>
    before?.listen === after.listen ? "unmoved" : "moved",
  );
  const listening = [...kept, ...unmoved.map(({ after }) => after)];
  for (const { after } of moved) {
    validateListen(after, listening, below(report, ["service", after.name]));
    listening.push(after);
  }
  const savedServices = given.filter(({ before, after }) => !isEmptyDiff(diffService(before, after)));
  return {
    savedServices,
    removedServices: merge === true ? [] : omitted,
    checkedServices: (isFormer === true ? savedServices : given).map(({ after }) => after),
  };
}
