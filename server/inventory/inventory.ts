import { AppError, type ValidationError } from "../lib/errors.ts";
import { inSlices } from "../lib/steps.ts";
import type {
  AddNodesRequest,
  ChangeAnswer,
  RemoveNodesRequest,
  SetGroupRequest,
  SetNodesRequest,
} from "../model/change-requests.ts";
import type { PlanAnswer, RollbackRequest } from "../model/plan-answers.ts";
import type { Description } from "../model/description.ts";
import type { Directory } from "../model/directory.ts";
import { nodesOfRange } from "../model/node-lookup.ts";
import type { ClusterNode, Group } from "../model/node.ts";
import { differences, groupText, nodeText } from "./change-text.ts";
import { checkUnused, newGroup, planGroup } from "./group-plan.ts";
import type { LiveDirectory } from "./live-directory.ts";
import { checkIps, Faults } from "./node-values.ts";
import type { NodeStore } from "../store/node-store.ts";
import { type Described, describeFormer } from "./former.ts";
import type { Author, HistoryStore } from "../store/history-store.ts";
import { planAdd, planSet, type PlanView } from "./plan.ts";
import {
  beforeOf,
  type Changed,
  checkPlan,
  isEmptyPlan,
  linesOf,
  planAnswer,
  planHash,
  summaryOf,
  touchedNodes,
} from "./plan-answer.ts";
import { checkTemplates, storedFaults } from "./stored-faults.ts";
import { asNode, planTarget, type Target } from "./target.ts";

/** Lines of one change that the history keeps. */
const linesKept = 50;

export type InventoryParts = {
  store: NodeStore;
  directory: LiveDirectory;
  /** Everything a change is checked against, as it is now. */
  view: () => PlanView;
  isUp: (node: ClusterNode) => boolean;
  history: HistoryStore;
  /** Renders what some nodes of a proposed inventory would get. */
  renderFaults: (nodes: readonly ClusterNode[], directory: Directory) => Promise<readonly ValidationError[]>;
};

/** What is to be carried out: undefined `plan` means whatever it is now. */
export type ApplyOptions = { plan?: string; force?: boolean; dryRun?: boolean };

type Planned = { target: Target; answer: PlanAnswer };

const unknownAuthor: Author = { user: "unknown", command: "unknown" };

/**
 * The only writer of nodes and groups. Every change is checked as a whole, is on the disk before the directory shows
 * it, and runs after the one before: two commands at once cannot take the same address.
 */
export class Inventory {
  readonly #parts: InventoryParts;
  #last: Promise<unknown> = Promise.resolve();
  /** Of the newest change. */
  #number = 0;
  /** The plan that was made last. */
  #shown: Planned | undefined;

  constructor(parts: InventoryParts) {
    this.#parts = parts;
  }

  /** Fills the directory from the database. @throws AppError("invalid") when the site no longer fits its nodes. */
  async load(): Promise<void> {
    const { nodes, groups } = await this.#parts.store.load();
    this.#parts.directory.apply(nodes);
    this.#parts.directory.applyGroups(groups);
    this.#number = await this.#parts.history.newest();
    const faults = new Faults();
    const { site } = this.#parts.view();
    for (const node of nodes) checkIps(`pool, address or subnet: node ${node.name}`, [node.ip], site, faults);
    faults.check("the configuration does not fit the nodes of the inventory");
  }

  addNodes(request: AddNodesRequest, by = unknownAuthor): Promise<ChangeAnswer> {
    return this.#inTurn(async () => {
      const nodes = planAdd(request, this.#parts.view());
      await checkTemplates({ nodes: nodes.map(asNode) }, this.#parts);
      const lines = nodes.map((node) => `${node.name}: added, ${nodeText(node)}`);
      if (request.dryRun !== true) await this.#commit({ added: nodes }, lines, by);
      return answer(
        request.dryRun,
        nodes.map((node) => node.name),
        [],
        lines,
      );
    });
  }

  setNodes(request: SetNodesRequest, by = unknownAuthor): Promise<ChangeAnswer> {
    return this.#inTurn(async () => {
      const planned = planSet(request, this.#parts.view()).map((pair) => ({
        ...pair,
        lines: differences(pair.before, pair.after),
      }));
      const changed = planned.filter((pair) => pair.lines.length > 0);
      await checkTemplates({ nodes: changed.map(({ after }) => after) }, this.#parts);
      const lines = changed.flatMap((pair) => pair.lines);
      if (request.dryRun !== true && changed.length > 0) await this.#commit({ updated: changed }, lines, by);
      const unchanged = planned.filter((pair) => pair.lines.length === 0).map((pair) => pair.before.name);
      return answer(
        request.dryRun,
        changed.map((pair) => pair.before.name),
        unchanged,
        lines,
      );
    });
  }

  removeNodes(request: RemoveNodesRequest, by = unknownAuthor): Promise<ChangeAnswer> {
    return this.#inTurn(async () => {
      const nodes = nodesOfRange(request.range, this.#parts.directory);
      const kept = new Set(request.force === true ? [] : nodes.filter((node) => this.#parts.isUp(node)));
      const removed = nodes.filter((node) => !kept.has(node));
      const lines = removed.map((node) => `${node.name}: removed, had ${nodeText(node)}`);
      if (request.dryRun !== true && removed.length > 0) await this.#commit({ removed }, lines, by);
      const failed = [...kept].map((node) => ({
        name: node.name,
        message: "is up: shut it down first, or use --force",
      }));
      const done = answer(
        request.dryRun,
        removed.map((node) => node.name),
        [],
        lines,
      );
      return { ...done, failed };
    });
  }

  addGroup(request: SetGroupRequest, by = unknownAuthor): Promise<ChangeAnswer> {
    return this.#inTurn(() => {
      const before = newGroup(request.name, this.#parts.view());
      return this.#saveGroup(request, { before, isNew: true }, by);
    });
  }

  setGroup(request: SetGroupRequest, by = unknownAuthor): Promise<ChangeAnswer> {
    return this.#inTurn(() => {
      const before = this.#groupNamed(request.name, `provision add-group ${request.name}`);
      return this.#saveGroup(request, { before, isNew: false }, by);
    });
  }

  removeGroup(request: { name: string; dryRun?: boolean }, by = unknownAuthor): Promise<ChangeAnswer> {
    return this.#inTurn(async () => {
      const group = this.#groupNamed(request.name, "provision list-groups");
      checkUnused(group, this.#parts.view());
      const lines = [`group ${group.name}: removed`];
      if (request.dryRun !== true) await this.#commit({ removedGroups: [group] }, lines, by);
      return answer(request.dryRun, [group.name], [], lines);
    });
  }

  /** The whole inventory, with what is secret of it. */
  async describe(): Promise<Description> {
    const { directory, store } = this.#parts;
    const keys = await store.sshHostKeys();
    const nodes = directory.nodes().map(({ id, sshPublicKey: _key, addedAtMs: _added, ...node }) => {
      const sshHostKey = keys.get(id);
      return sshHostKey === undefined ? node : { ...node, sshHostKey };
    });
    return { groups: directory.groups(), nodes };
  }

  /** What is set and does not fit the configuration, or the templates, of today. */
  faults(): Promise<readonly ValidationError[]> {
    return storedFaults(this.#parts);
  }

  /** What a described inventory would change, and whether its nodes' files can be made. @throws AppError("invalid") */
  plan(described: Described): Promise<PlanAnswer> {
    return this.#inTurn(async () => (await this.#planned(described)).answer);
  }

  /** Makes the inventory what is described, all at once or not at all. @throws AppError */
  apply(described: Described, options: ApplyOptions, by = unknownAuthor): Promise<PlanAnswer> {
    return this.#inTurn(() => this.#carryOut(described, options, by));
  }

  /** Makes the inventory what it was after a change. @throws AppError */
  rollback({ to, ...options }: RollbackRequest, by = unknownAuthor): Promise<PlanAnswer> {
    return this.#inTurn(async () => {
      const described = await describeFormer(to, this.#number, this.#parts);
      return this.#carryOut(described, options, by);
    });
  }

  async #planned({ text, read }: Described): Promise<Planned> {
    const { directory, isUp, view, renderFaults } = this.#parts;
    const hash = planHash(this.#number, text);
    const { description, check } = await read();
    const { target, faults } = await inSlices(planTarget(description, view()));
    await check(faults);
    const answer = await inSlices(planAnswer(target, directory, { hash, isUp }));
    await check(await renderFaults(touchedNodes(target, answer), target.directory));
    this.#shown = { target, answer };
    return this.#shown;
  }

  async #carryOut(described: Described, options: ApplyOptions, by: Author): Promise<PlanAnswer> {
    const shown = this.#shown;
    // What was shown last is not planned again: the inventory and the text are what they were, or it would have another hash.
    const isShown = shown !== undefined && shown.answer.hash === planHash(this.#number, described.text);
    const { target, answer } =
      isShown && options.plan !== undefined
        ? withUp(shown, this.#parts.isUp)
        : await this.#planned(described);
    checkPlan(answer, options);
    if (options.dryRun === true || isEmptyPlan(answer)) return answer;
    await this.#commit(target, linesOf(answer), by);
    return { ...answer, applied: true, number: this.#number };
  }

  async #saveGroup(
    request: SetGroupRequest,
    { before, isNew }: { before: Group; isNew: boolean },
    by: Author,
  ): Promise<ChangeAnswer> {
    const after = planGroup(request, before, this.#parts.view());
    const text = groupText(after);
    await checkTemplates({ groups: [after] }, this.#parts);
    const lines = [`group ${after.name}: ${isNew ? "added" : "set"}${text === "" ? "" : `, ${text}`}`];
    if (request.dryRun !== true) {
      await this.#commit({ savedGroups: [{ before: isNew ? undefined : before, after }] }, lines, by);
    }
    return answer(request.dryRun, [after.name], [], lines);
  }

  /** Everything that is changed is changed here: recorded, on the disk, and then to be seen. */
  async #commit(change: Partial<Changed>, lines: readonly string[], by: Author): Promise<void> {
    const { directory, store, history, view } = this.#parts;
    const whole: Changed = {
      added: [],
      updated: [],
      removed: [],
      savedGroups: [],
      removedGroups: [],
      ...change,
    };
    const number = this.#number + 1;
    const removedIds = whole.removed.map((node) => node.id);
    const savedGroups = whole.savedGroups.map(({ after }) => after);
    const record = history.writesOf({
      ...by,
      number,
      atMs: view().nowMs,
      summary: summaryOf(whole),
      lines: lines.slice(0, linesKept),
      before: beforeOf(whole),
      removedIds,
    });
    const removedGroups = whole.removedGroups.map(({ name }) => name);
    const { added, updated } = whole;
    const numbered = await store.apply({ added, updated, removedIds, savedGroups, removedGroups, record });
    this.#number = number;
    this.#shown = undefined;
    directory.apply([...updated.map(({ after }) => after), ...numbered], removedIds);
    directory.applyGroups(savedGroups);
    for (const name of removedGroups) directory.applyGroups([], name);
  }

  #groupNamed(name: string, hint: string): Group {
    const group = this.#parts.directory.group(name);
    if (group !== undefined) return group;
    throw new AppError("not-found", `there is no group ${name}`, { hint });
  }

  #inTurn<T>(change: () => Promise<T>): Promise<T> {
    const turn = this.#last.then(change, change);
    this.#last = turn.catch(() => undefined);
    return turn;
  }
}

/** Nodes come up and go down meanwhile. */
function withUp({ target, answer: shown }: Planned, isUp: (node: ClusterNode) => boolean): Planned {
  return { target, answer: { ...shown, protected: target.removed.filter(isUp).map(({ name }) => name) } };
}

function answer(
  dryRun: boolean | undefined,
  changed: readonly string[],
  unchanged: readonly string[],
  lines: readonly string[],
): ChangeAnswer {
  return { dryRun: dryRun === true, changed, unchanged, failed: [], lines };
}
