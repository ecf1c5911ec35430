import { mapInSlices } from "../../base/lib/slices.ts";
import { type InventoryView, noChange } from "../../state/inventory/change.ts";
import { allFiles, diffNode, isEmptyDiff } from "../../state/inventory/diff.ts";
import { editNodes, suspectsOf } from "../../state/inventory/edit.ts";
import { copyOf } from "../../state/inventory/like-node.ts";
import { removalWarnings } from "../../state/inventory/list-edits.ts";
import { planNewNodes } from "../../state/inventory/new-nodes.ts";
import { AppError } from "../../base/lib/errors.ts";
import type {
  AddNodesRequest,
  RemoveNodesRequest,
  UpdateNodesRequest,
} from "../../state/model/change-requests.ts";
import type { ChangeResult } from "../../state/model/responses/changes.ts";
import type { Directory } from "../../state/model/directory.ts";
import { rejection } from "../../state/model/inventory-errors.ts";
import { nodeNamed, nodesOfRange } from "../../state/model/node-lookup.ts";
import type { OverwriteCheck } from "../../state/model/operation.ts";
import type { Author } from "../../state/store/history-store.ts";
import { changeByCommand, type ChangeDeps, type CommandPlan } from "./change-result.ts";
import { renumberings } from "../../state/inventory/renumbering.ts";

/**
 * Adds, updates and removes nodes. An invalid request changes nothing and throws AppError("invalid") with all its errors. The path of an
 * error is a field of the request (`["ip"]`) or of the node or group that would become invalid (`["node", "n1", "macs", "0"]`).
 */
export class NodeUseCases {
  readonly #deps: ChangeDeps;

  constructor(deps: ChangeDeps) {
    this.#deps = deps;
  }

  add(request: AddNodesRequest, author: Author): Promise<ChangeResult> {
    const plan = async (view: InventoryView): Promise<CommandPlan> => {
      // If the head chooses the addresses, it probes them, and plans again if a device replies.
      const { added, errors } = await this.#deps.inventory.withFreeAddresses(
        () => planNewNodes(request, view),
        (planned) =>
          request.ip === undefined && planned.errors.length === 0 ? planned.added.map(({ ip }) => ip) : [],
      );
      return {
        change: { ...noChange, added, suspects: suspectsOf(request) },
        errors,
        warnings: copyWarnings(request, view.directory),
        reject: rejection.addNodes(request.range),
        summarize: () => ({ changed: added.map(({ name }) => name), unchanged: [], failed: [] }),
      };
    };
    return changeByCommand(this.#deps, plan, request, author);
  }

  update(
    request: UpdateNodesRequest,
    author: Author,
    refuseOverwrites?: OverwriteCheck,
  ): Promise<ChangeResult> {
    const { range, dryRun: _dryRun, force: _force, bmcMoved: _moved, ...fields } = request;
    const plan = async (view: InventoryView): Promise<CommandPlan> => {
      const nodes = nodesOfRange(range, view.directory);
      if (Object.keys(fields).length === 0)
        throw new AppError("invalid", "nothing to set", {
          hint: "provision help set-node",
          reason: { code: "nothing-to-set" },
        });
      const { edits, errors } = editNodes(nodes, request, view);
      const compared = await mapInSlices(edits, (edit) => ({
        ...edit,
        isSame: isEmptyDiff(diffNode(edit.before, edit.after, allFiles)),
      }));
      const updated = compared.filter(({ isSame }) => !isSame);
      return {
        change: { ...noChange, updated, suspects: suspectsOf(request) },
        errors,
        hazards: renumberings(request, updated),
        reject: rejection.updateNodes(range),
        summarize: () => {
          refuseOverwrites?.("node", edits, request);
          return {
            changed: updated.map(({ before }) => before.name),
            unchanged: compared.filter(({ isSame }) => isSame).map(({ before }) => before.name),
            failed: [],
            warnings: removalWarnings(request, edits, view.directory),
          };
        },
      };
    };
    return changeByCommand(this.#deps, plan, request, author);
  }

  remove(request: RemoveNodesRequest, author: Author): Promise<ChangeResult> {
    const { range, force = false } = request;
    const plan = ({ directory, isUp }: InventoryView): CommandPlan => {
      // The rules refuse the removal of a node that is up, so the command leaves it out and removes the others.
      const { kept = [], removed = [] } = Object.groupBy(nodesOfRange(range, directory), (node) =>
        !force && isUp(node) ? "kept" : "removed",
      );
      return {
        change: { ...noChange, removed },
        reject: `cannot remove ${range}`,
        summarize: () => ({
          changed: removed.map(({ name }) => name),
          unchanged: [],
          failed: kept.map(({ name }) => ({
            name,
            message: "is up: shut it down first, or force the removal",
            reason: { code: "node-is-up" },
          })),
        }),
      };
    };
    return changeByCommand(this.#deps, plan, request, author);
  }
}

function copyWarnings({ like }: AddNodesRequest, directory: Directory): string[] {
  const omitted = like === undefined ? [] : copyOf(nodeNamed(like, directory), directory).omitted;
  return omitted.length === 0
    ? []
    : [`not copied, because they belong only to ${like}: ${omitted.join(", ")}`];
}
