import { isDeepStrictEqual } from "node:util";
import type { InventoryView } from "../../state/inventory/change.ts";
import { readClusterAside } from "../../state/inventory/file/read-aside.ts";
import { writeClusterInSlices } from "../../state/inventory/file/write-cluster.ts";
import { type Described, describeFormer, type ReadDescription } from "../../state/inventory/former.ts";
import type { ChangeText, Inventory } from "../../state/inventory/inventory.ts";
import { historyKeysOf, linesAbout } from "../../state/inventory/node-history.ts";
import { nodeNamed } from "../../state/model/node-lookup.ts";
import {
  checkPlan,
  isEmptyPlan,
  planResponse,
  planHash,
  runningNodesOf,
  withLiveUpdates,
} from "../../state/inventory/plan-response.ts";
import type { Draft as ChangeDraft, Verdict } from "../../state/inventory/rules/review.ts";
import { checkSecrets, secretChanges } from "../../state/inventory/secret-changes.ts";
import { planTarget, type Target } from "../../state/inventory/target.ts";
import { sizeErrors } from "../../state/inventory/validate/size.ts";
import { AppError, formatError, limitErrors, type ValidationError } from "../../base/lib/errors.ts";
import { mapInSlices, pollSockets } from "../../base/lib/slices.ts";
import { type Caller, hasRole } from "../../state/model/access.ts";
import { planLines } from "../../state/model/plan-text.ts";
import type {
  EditRequest,
  EntriesRequest,
  PlanRequest,
  RollbackRequest,
} from "../../state/model/requests.ts";
import type {
  FileDiff,
  Hazard,
  HistoryEntryResponse,
  PlanResponse,
} from "../../state/model/responses/changes.ts";
import { privatePathsOf, storedSecretPaths } from "../../state/model/settings/secret-files.ts";
import type { Author, HistoryStore } from "../../state/store/history-store.ts";
import { filesOfChange } from "../site-plan/history-files.ts";
import { itemsOfError, skipWarning } from "../site-plan/needed-items.ts";
import type { Proposal, WantedFiles } from "../../state/site-files/proposal.ts";
import { siteError, type SitePlanner } from "../site-plan/site-planner.ts";
import { editedEntries, entriesText } from "./edited-entries.ts";
import { historyWithoutFileContents, historyWithoutSecrets } from "./redaction.ts";

/** `plan` is the hash of the plan to apply. Without it, the current plan is applied. */
type ApplyOptions = Omit<RollbackRequest, "to"> & { isRollback?: boolean };

type Deps = {
  inventory: Inventory;
  history: HistoryStore;
  sitePlanner: SitePlanner;
};

/** `reviewed` is the target as the rules have seen it. */
type Plan = { target: Target; reviewed: ChangeDraft; answer: PlanResponse; proposal: Proposal };

/** `skipped` has the items of the site that stay as they are. */
type Draft = ReadDescription & {
  hash: string;
  siteFiles: WantedFiles | undefined;
  skipped: readonly string[];
};

/** Returns the desired state that a cluster file describes. The file is parsed when it is needed, in a worker thread. */
export function clusterFile({
  text,
  file,
  merge = false,
  sources = [],
  siteFiles: entries,
  unreadFiles = [],
}: PlanRequest): Described {
  // The plan's hash is computed from this text, so it must change with the referenced files and with a merge.
  const whole = [
    text,
    ...[sources, entries ?? [], unreadFiles].flatMap((list) =>
      list.length === 0 ? [] : JSON.stringify(list),
    ),
  ].join("\0");
  const siteFiles = entries && {
    entries,
    merge,
    unread: unreadFiles.map((error) => ({ ...error, path: [] })),
  };
  if (!merge) return { text: whole, siteFiles, read: () => readClusterAside(text, file, sources) };
  return {
    text: `merge\0${whole}`,
    siteFiles,
    read: async () => {
      const read = await readClusterAside(text, file, sources, merge);
      return { ...read, description: { ...read.description, merge } };
    },
  };
}

/** Works on the inventory as a whole: export, plan, apply, history and rollback. */
export class ClusterUseCases {
  readonly #inventory: Inventory;
  readonly #history: HistoryStore;
  readonly #site: SitePlanner;
  /** The latest plan, until the inventory changes. */
  #cached: Plan | undefined;

  constructor({ inventory, history, sitePlanner }: Deps) {
    this.#site = sitePlanner;
    this.#inventory = inventory;
    this.#history = history;
    inventory.onCommit(() => {
      this.#cached = undefined;
    });
  }

  /** Returns the inventory as a cluster file. */
  async export(options: { secrets: boolean }): Promise<string> {
    return writeClusterInSlices(await this.#inventory.exclusive(() => this.#inventory.describe()), options);
  }

  /** Returns the private files and the secret settings whose content an export without secrets lacks. */
  omittedSecrets(): Promise<string[]> {
    return this.#inventory.exclusive(async ({ directory }) =>
      storedSecretPaths([...directory.groups(), ...directory.nodes()]),
    );
  }

  /** Returns some nodes or a group as a cluster file for `edit`. @throws AppError */
  entries(request: EntriesRequest): Promise<string> {
    return this.#inventory.exclusive(({ directory }) => entriesText(request, directory));
  }

  /** Applies the differences between the result of `entries` and its edited text. @throws AppError */
  edit(request: EditRequest, author: Author): Promise<PlanResponse> {
    const read = ({ directory }: InventoryView): Described =>
      editedEntries(request, directory, this.#inventory.changeNumber);
    return this.#apply(read, request, author);
  }

  /** Validates the stored nodes and groups against the current configuration and templates. */
  check(): Promise<readonly ValidationError[]> {
    return this.#inventory.errors();
  }

  /** Returns the changes that would lead to the desired state. @throws AppError("invalid") */
  plan(desired: Described): Promise<PlanResponse> {
    return this.#inventory.exclusive(async (view) => (await this.#plan(desired, view)).answer);
  }

  /** Changes the inventory to the desired state in one transaction. @throws AppError */
  apply(desired: Described, options: ApplyOptions, author: Author): Promise<PlanResponse> {
    return this.#apply(() => desired, options, author);
  }

  /** Returns the latest changes with a number below `before`, newest first. Hides what `caller` may not see. */
  async history(
    limit: number,
    {
      before,
      caller,
      node: name,
    }: { before?: number | undefined; caller?: Caller; node?: string | undefined } = {},
  ): Promise<HistoryEntryResponse[]> {
    const entries = await (name === undefined
      ? this.#history.list(limit, before)
      : this.#historyOf(name, limit, before));
    if (caller !== undefined && !hasRole(caller, "admin"))
      return mapInSlices(entries, historyWithoutFileContents);
    const oldest = entries.findLast(({ lines }) => lines.some((line) => line.includes(".content ")));
    if (oldest === undefined) return entries;
    const { owners } = await this.#history.secretsAfter(oldest.number);
    const secretPaths = this.#inventory.secretPaths().union(privatePathsOf(owners));
    return mapInSlices(entries, (entry) => historyWithoutSecrets(entry, secretPaths));
  }

  async #historyOf(name: string, limit: number, before: number | undefined): Promise<HistoryEntryResponse[]> {
    const directory = await this.#inventory.exclusive(async (view) => view.directory);
    const node = directory.byName(name);
    const keys = node === undefined ? [] : historyKeysOf(node, directory);
    const entries = await this.#history.list(limit, before, { keys, formerName: name });
    // A name that neither the inventory nor the history has gets the usual error.
    if (entries.length === 0 && before === undefined) nodeNamed(name, directory);
    return await mapInSlices(entries, (entry) => ({ ...entry, lines: linesAbout(entry.lines, name, keys) }));
  }

  /** Returns the diffs of the files in one change. @throws AppError("not-found") */
  changedFiles(number: number): Promise<FileDiff[]> {
    return this.#inventory.exclusive(({ directory }) => filesOfChange(number, directory, this.#history));
  }

  /** Restores the state after change `to`. @throws AppError */
  rollback({ to, ...options }: RollbackRequest, author: Author): Promise<PlanResponse> {
    const read = ({ directory }: InventoryView): Promise<Described> =>
      describeFormer(to, this.#inventory.changeNumber, { directory, history: this.#history });
    return this.#apply(read, { ...options, isRollback: true }, author);
  }

  /** The hash also covers the head's local files that the plan overrides, so that a later edit needs a new confirmation. */
  #hash(text: string, { changes, overridden }: Proposal): string {
    const parts = [text, ...changes.map(({ path }) => path), ...overridden.map(({ digest }) => digest)];
    return planHash(this.#inventory.changeNumber, parts.join("\0"));
  }

  /**
   * Without `overrideEdits`, the plan overrides the head's edits if the site's versions are valid. The hash is the same either way,
   * because `apply` makes that choice after the plan has been reviewed.
   */
  async #plan(
    { text, read, siteFiles }: Described,
    view: InventoryView,
    overrideEdits?: boolean,
  ): Promise<Plan> {
    const skipped = unreadOf(siteFiles).flatMap(itemsOfError);
    const proposal = this.#site.propose(siteFiles, skipped);
    const { overridden } = proposal;
    const draft = { ...(await read()), hash: this.#hash(text, proposal), siteFiles, skipped };
    if (overridden.length === 0 || overrideEdits === true) return this.#planDraft(draft, view);
    const warnings = [...(draft.warnings ?? [])];
    let refusal: AppError | undefined;
    try {
      if (overrideEdits === undefined) return await this.#planDraft(draft, view);
    } catch (error) {
      if (!(error instanceof AppError)) throw error;
      refusal = error;
      const causes = error.errors.length === 0 ? [error.message] : error.errors.map(formatError);
      warnings.push(...causes.map((cause) => `the head's edits cannot be overridden: ${cause}`));
    }
    for (const { item, place } of overridden) {
      skipped.push(item);
      warnings.push(`${item} is not applied, because the head's own ${place} differs`);
    }
    const plan = await this.#planDraft({ ...draft, skipped, warnings }, view).catch((error: unknown) => {
      throw refusal ?? error;
    });
    return { ...plan, answer: { ...plan.answer, keptEdits: overridden.map(({ place }) => place) } };
  }

  async #planDraft(draft: Draft, view: InventoryView): Promise<Plan> {
    const { description, warnings = [], check: checkInventory, hash, siteFiles, skipped } = draft;
    const proposal = this.#site.propose(siteFiles, skipped);
    const tooLarge = sizeErrors(description, view.directory);
    if (tooLarge.length > 0) await checkInventory(tooLarge);
    const { target, errors } = await this.#inventory.withFreeAddresses(
      () => planTarget({ ...description, siteFiles: proposal.files }, view),
      ({ target: { added, chosenAddresses }, errors }) =>
        errors.length > 0 ? [] : added.flatMap(({ name, ip }) => (chosenAddresses.has(name) ? ip : [])),
    );
    const unread = unreadOf(siteFiles);
    const missing = new Set(unread).difference(
      new Set(this.#site.harmless(unread, target.directory, true).errors),
    );
    if (missing.size > 0) throw siteError([...missing]);
    const reviewed = {
      change: target,
      whole: target.directory,
      restores: description.isFormer === true,
      errors,
      reject: checkInventory,
    };
    const rules = this.#inventory.review(reviewed);
    // The inventory must be valid before Slurm and the images are checked against it.
    await checkInventory([...errors, ...(await rules.notes("values")).errors]);
    const review = await this.#site.review(proposal, target.directory);
    const harmless = this.#site.harmless(review.errors, target.directory);
    if (harmless.items.some((item) => !skipped.includes(item)))
      return this.#planDraft(
        {
          ...draft,
          skipped: [...skipped, ...harmless.items],
          warnings: [...warnings, ...limitErrors(harmless.errors).map(skipWarning)],
        },
        view,
      );
    if (review.errors.length > 0)
      await throwTogether(checkInventory((await rules.notes("results")).errors), review.errors);
    const verdict = await rules.verdict();
    await pollSockets();
    const answer = await planResponse(target, view.directory, { hash, isUp: view.isUp });
    Object.assign(answer, secretChanges(target, view.directory, description.isFormer === true));
    const allWarnings = [...warnings, ...limitErrors(unread).map(skipWarning), ...verdict.warnings];
    if (allWarnings.length > 0) answer.warnings = allWarnings;
    const hazards = shownHazards(verdict);
    if (hazards.length > 0) answer.hazards = hazards;
    const shown = { ...withLiveUpdates(answer), ...verdict.outcomes };
    const plan = { target, reviewed, proposal, answer: this.#site.complete(shown, target, proposal, review) };
    // Ports, certificates and hazards can change without a change to the inventory, so they are checked again.
    // Which files are skipped or overridden depends on the head and on the request.
    this.#cached =
      target.savedServices.length + skipped.length + proposal.overridden.length + hazards.length === 0
        ? plan
        : undefined;
    return plan;
  }

  /** Returns the cached plan if it is for this text. Nodes may have come up or gone down since it was made. */
  #cachedPlan({ text, siteFiles }: Described, { directory, isUp }: InventoryView): Plan | undefined {
    const proposal = this.#site.propose(siteFiles);
    if (this.#cached?.answer.hash !== this.#hash(text, proposal)) return undefined;
    if (!isDeepStrictEqual(proposal, this.#cached.proposal)) return undefined;
    const { target } = this.#cached;
    const { reassigned: _reassigned, ...answer } = this.#cached.answer;
    const running = runningNodesOf(target, { stored: directory, proposed: target.directory }, isUp);
    return { ...this.#cached, answer: { ...answer, ...running } };
  }

  async #apply(
    read: (view: InventoryView) => Described | Promise<Described>,
    options: ApplyOptions,
    author: Author,
  ): Promise<PlanResponse> {
    const { dryRun = false, force = false, isRollback = false } = options;
    const planOf = async (view: InventoryView): Promise<Plan> => {
      const desired = await read(view);
      const cached = options.plan === undefined ? undefined : this.#cachedPlan(desired, view);
      const overrideEdits = options.overrideEdits ?? (dryRun ? undefined : false);
      const plan = cached ?? (await this.#plan(desired, view, overrideEdits));
      checkPlan(plan.answer, options.plan);
      return plan;
    };
    // A plan lists what it needs to be accepted, so unlike a command's dry run, it is not refused for that.
    if (dryRun) return (await this.#inventory.exclusive(planOf)).answer;
    const { response, number } = await this.#inventory.change(
      async (view) => {
        const { target, reviewed, answer } = await planOf(view);
        const describe = (): ChangeText<PlanResponse> => {
          checkSecrets(answer, target, { force, isRollback });
          return { response: answer, lines: planLines(answer), isEmpty: isEmptyPlan(answer) };
        };
        return { ...reviewed, describe };
      },
      options,
      author,
    );
    return number === undefined ? response : { ...response, applied: true, number };
  }
}

/** A plan has its own fields for the nodes that are up. It shows each other refusal as a hazard. */
function shownHazards({ hazards, refusals }: Verdict): Hazard[] {
  const others = refusals.filter(({ reason }) => reason?.code !== "node-is-up");
  return [...hazards, ...others.map(({ message }): Hazard => ({ requires: "force", message }))];
}

function unreadOf(wanted: WantedFiles | undefined): readonly ValidationError[] {
  return wanted !== undefined && "entries" in wanted ? (wanted.unread ?? []) : [];
}

/** Reports the errors of the site's files together with those of the inventory. */
async function throwTogether(
  inventoryCheck: Promise<void>,
  errors: readonly ValidationError[],
): Promise<never> {
  const others = await inventoryCheck.then(
    () => [],
    (error: unknown) => {
      if (error instanceof AppError) return error.errors;
      throw error;
    },
  );
  // A template that cannot be compiled also fails for each node that uses it.
  const repeats = ({ message }: ValidationError): boolean =>
    errors.some(({ source }) => message.startsWith(`${source}: `));
  throw siteError([...errors, ...others.filter((error) => !repeats(error))]);
}
