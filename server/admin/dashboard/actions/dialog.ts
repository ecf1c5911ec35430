import { createHash } from "node:crypto";
import { foldNames } from "../../../../common/fold-names.ts";
import { AppError } from "../../../base/lib/errors.ts";
import { clipped } from "../../../base/lib/limits.ts";
import { fileTitle } from "../../../state/model/file-diffs.ts";
import { namesText } from "../../../state/model/names-text.ts";
import { isSearch } from "../../../state/model/node-range.ts";
import type { Outcome } from "../../../state/model/operation.ts";
import { isEntryLine, markedLines, shortened } from "../../../state/model/plan-text.ts";
import type { UseCases } from "../../use-cases/use-cases.ts";
import { filterNodes, inState } from "../node-filter.ts";
import { errorView } from "../error-view.ts";
import { countText, type Values } from "../text.ts";
import type { Action, ActionContext } from "./action.ts";

/** A user opens an action, enters values if it has a form, reviews the plan and applies it. */
export const steps = ["open", "form", "plan", "apply"] as const;

export type Step = (typeof steps)[number];

/** The next content of the dialog, or a notice that replaces it. `error` sets the status of the response. */
export type Reply = { template: "form" | "plan" | "result" | "notice"; data: object; error?: AppError };

type Request = Pick<ActionContext, "useCases" | "author" | "signal"> & {
  name: string;
  action: Action;
  values: Values;
};

const maxLines = 50;

/** Runs one step of an action. Only `apply` changes anything, and only if the plan is still the one that the user has seen. */
export async function runStep(step: Step, given: Request): Promise<Reply> {
  let request = given;
  const hasForm = request.action.fields !== undefined;
  try {
    request = await withSelection(given);
    if (step === "open" && hasForm) return await formReply(await withCurrentValues(request));
    if (step === "form" && hasForm) return await formReply(request);
    return step === "apply" ? await apply(request) : planReply(request, await plan(request));
  } catch (error) {
    if (!(error instanceof AppError)) throw error;
    const reply = hasForm && step !== "open" ? await formReply(request) : resultReply(request, undefined);
    return { ...reply, data: { ...reply.data, problem: errorView(error) }, error };
  }
}

function plan({ action, values, useCases, author, signal }: Request): Promise<Outcome> {
  return action.run(values, { useCases, author, signal, dryRun: true });
}

async function apply(request: Request): Promise<Reply> {
  const { action, values, useCases, author, signal } = request;
  const planned = action.skipsRecheck === true ? undefined : await plan(request);
  const wasInline = action.isPlannedInline === true && values("plan") === "";
  if (planned !== undefined && !wasInline && values("plan") !== digestOf(planned)) {
    const error = new AppError("conflict", "the plan has changed, so nothing was applied; review it again");
    const reply = planReply(request, planned);
    return { ...reply, data: { ...reply.data, problem: errorView(error) }, error };
  }
  const outcome = await action.run(values, { useCases, author, signal, dryRun: false, hash: planned?.hash });
  if (outcome.failed.length > 0) return resultReply(request, outcome);
  const text = noticeOf(request, outcome);
  const warnings = (outcome.warnings ?? []).map((warning) => `. Warning: ${clipped(warning, 300)}`);
  return { template: "notice", data: { text: clipped(text, 300) + warnings.slice(0, 3).join("") } };
}

function noticeOf(request: Request, { lines }: Outcome): string {
  if (isEntryLine(lines[0] ?? "")) return `${titleOf(request)}: applied`;
  const [only, ...others] = foldLines(lines);
  if (only !== undefined && others.length === 0) return only;
  return `${titleOf(request)}: ${countText(lines.length, "change")} applied`;
}

/** Replaces the selection of the node list, or a range with selectors, with names, so that the later steps act on the same nodes. */
async function withSelection(request: Request): Promise<Request> {
  const { values, useCases } = request;
  if (values("selection") === "") {
    if (!isSearch(values("range"))) return request;
    return withValues(request, { range: await useCases.selection.resolve(values("range"), "change") });
  }
  const names = values("every") === "" ? values("node").split(",") : await matchingNames(values, useCases);
  const range = foldNames(names.filter((name) => name !== ""));
  if (range === "") throw new AppError("invalid", "no node is selected");
  return withValues(request, { range });
}

async function matchingNames(values: Values, { rack, selection }: UseCases): Promise<string[]> {
  const { nodes } = await rack.snapshot();
  return inState(await filterNodes(nodes, values, selection), values).map(({ name }) => name);
}

async function withCurrentValues(request: Request): Promise<Request> {
  const current = Object.entries((await request.action.current?.(request.values, request.useCases)) ?? {});
  const before = current.map(([name, value]): [string, string] => [`was.${name}`, value]);
  return withValues(request, Object.fromEntries([...current, ...before]));
}

function withValues(request: Request, more: Readonly<Record<string, string>>): Request {
  const added = new Map(Object.entries(more));
  return { ...request, values: (name) => added.get(name) ?? request.values(name) };
}

function digestOf({ lines, failed, hash }: Outcome): string {
  return createHash("sha256")
    .update(JSON.stringify([lines, failed, hash]))
    .digest("hex");
}

function titleOf({ action, values }: Request): string {
  return clipped(action.title?.(values) ?? `${action.verb} ${values(action.subject)}`, 100);
}

/** Returns the variables of every dialog. `hidden` carries the named fields to the next step. */
function frameOf(request: Request, carried: readonly string[]): object {
  const { name, action, values } = request;
  // A name that is sent twice becomes a list, so a field of the form is carried only by `carried`.
  const isField = (each: string): boolean => action.fields?.some((field) => field.name === each) === true;
  const names = [
    ...[action.subject, ...(action.carries ?? [])].filter((each) => !isField(each)),
    ...(action.fields ?? []).map((field) => `was.${field.name}`),
    ...carried,
  ];
  return {
    name,
    title: titleOf(request),
    verb: action.verb,
    isDestructive: action.isDestructive,
    hasForm: action.fields !== undefined,
    hidden: names.map((each) => ({ name: each, value: values(each) })).filter(({ value }) => value !== ""),
  };
}

async function formReply(request: Request): Promise<Reply> {
  const { action, values, useCases } = request;
  const fields = await Promise.all(
    (action.fields ?? []).map(async ({ choices, ...field }) => ({
      ...field,
      value: values(field.name),
      choices: (await choices?.(useCases))?.slice(0, 200),
    })),
  );
  return { template: "form", data: { ...frameOf(request, []), fields } };
}

function planReply(request: Request, outcome: Outcome): Reply {
  const { action, values } = request;
  const data = {
    ...frameOf(
      request,
      (action.fields ?? []).map(({ name }) => name),
    ),
    ...outcomeView(outcome),
    notes:
      outcome.lines.length === 0
        ? []
        : [...(outcome.warnings ?? []), ...(outcome.notes ?? [])].map((note) => clipped(note)),
    options: [...(action.options ?? []), ...(outcome.options ?? [])].map(
      ({ name, label, type = "checkbox" }) => ({
        name,
        label,
        type,
        value: values(name),
      }),
    ),
    digest: digestOf(outcome),
  };
  return { template: "plan", data };
}

function resultReply(request: Request, outcome: Outcome | undefined): Reply {
  return { template: "result", data: { title: titleOf(request), ...(outcome && outcomeView(outcome)) } };
}

function outcomeView(outcome: Outcome): object {
  const lines = isEntryLine(outcome.lines[0] ?? "") ? outcome.lines : foldLines(outcome.lines);
  const failures = [...Map.groupBy(outcome.failed, ({ message }) => message)].slice(0, maxLines);
  return {
    lines: markedLines(shortened(lines, maxLines).map((line) => clipped(line))),
    files: (outcome.files ?? []).slice(0, maxLines).map((file) => ({
      title: clipped(fileTitle(file)),
      lines: file.lines.map((text) => ({
        text,
        isAdded: text.startsWith("+"),
        isRemoved: text.startsWith("-"),
      })),
    })),
    failures: failures.map(
      ([message, nodes]) => `${clipped(namesText(nodes.map(({ name }) => name)))}: ${message}`,
    ),
  };
}

/** Joins the lines of nodes with the same change: `n1: drained` and `n2: drained` become `n[1-2]: drained`. */
function foldLines(lines: readonly string[]): string[] {
  const parts = lines.map((line) => /^([a-z0-9-]+)(: .*)$/s.exec(line)?.slice(1) ?? ["", line]);
  return [...Map.groupBy(parts, ([, change = ""]) => change)].map(([change, same]) =>
    same.length === 1 ? `${same[0]?.[0]}${change}` : namesText(same.map(([name = ""]) => name)) + change,
  );
}
