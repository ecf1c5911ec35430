import { AppError } from "../../base/lib/errors.ts";
import { isLazyList } from "../../base/lib/lazy-list.ts";
import { type Caller, hasRole, type Role } from "../../state/model/access.ts";
import { isEntryLine } from "../../state/model/plan-text.ts";
import type { HistoryEntryResponse } from "../../state/model/responses/changes.ts";
import type { NodeOriginsResponse, NodeResponse } from "../../state/model/responses/nodes.ts";
import { hiddenText, withoutSecrets } from "../../state/model/settings/hidden.ts";
import type { Settings } from "../../state/model/settings/settings.ts";

// Callers below `admin` see the content of no file. A file that is not marked as secret can still hold a password, and
// the mark can be on another level or be added later.

/** Returns a node or group without the content of its files. */
export function withoutFileContents<Owner extends { settings?: Settings }>(owner: Owner): Owner {
  const { settings } = owner;
  if (settings?.files === undefined) return owner;
  return { ...owner, settings: withoutSecrets(settings, new Set(Object.keys(settings.files))) };
}

export function originsWithoutFileContents({ name, values }: NodeOriginsResponse): NodeOriginsResponse {
  return {
    name,
    values: values.map((origin) =>
      /^files\..*\.content$/s.test(origin.place)
        ? { ...origin, value: hiddenText, text: hiddenText }
        : origin,
    ),
  };
}

/**
 * Cuts each line of an earlier release at the first content of a file, because the end of the content is not known. The lines of
 * a plan, which begin with a sign, are stored without content.
 */
export function historyWithoutFileContents(entry: HistoryEntryResponse): HistoryEntryResponse {
  const cut = (line: string): string => line.replace(/(\bfiles\..*?\.content)\b.*/s, `$1 ${hiddenText}`);
  return {
    ...entry,
    summary: cut(entry.summary),
    lines: isEntryLine(entry.lines[0] ?? "") ? entry.lines : entry.lines.map(cut),
  };
}

/** Hides the content of the files that were marked as secret only after an earlier release had recorded it. */
export function historyWithoutSecrets(
  entry: HistoryEntryResponse,
  secretPaths: ReadonlySet<string>,
): HistoryEntryResponse {
  const cut = (line: string): string => {
    const [start = "", path = ""] = /^[^:]*: settings\.files\.(.*?)\.content /s.exec(line) ?? [];
    return secretPaths.has(path) && !line.includes(hiddenText) ? start + hiddenText : line;
  };
  return { ...entry, lines: entry.lines.map(cut) };
}

/** Errors that quote a file, or the journal of a unit that may have quoted one. Each comes with its replacement. */
const quotations: readonly { pattern: RegExp; replacement: string; readableBy: Role }[] = [
  { pattern: /(\.hbs(?::\d+)?): .*/s, replacement: "$1: the template has an error", readableBy: "admin" },
  { pattern: /(\bunit \S+\.\w+: failed): .*/s, replacement: "$1", readableBy: "operator" },
  {
    pattern: /(cannot reload authorizedKeys): .*/s,
    replacement: "$1: the configuration has an error",
    readableBy: "admin",
  },
  // The output of the command can contain the secret URL of a webhook.
  { pattern: /(notifications\.command failed \(.*?\)): .*/s, replacement: "$1", readableBy: "admin" },
  // The output of a build can quote the definition of the image, and the address of a mirror.
  { pattern: /(the scheduled build of \S+ for \w+ has failed): .*/s, replacement: "$1", readableBy: "admin" },
  // Slurm quotes the site's slurm.conf and scripts, which can hold the passwords of its database.
  {
    pattern: /(is invalid and was not applied|did not start with the new one): .*/s,
    replacement: "$1",
    readableBy: "admin",
  },
  { pattern: /(Parse error in file \S+ line \d+): .*/s, replacement: "$1", readableBy: "admin" },
];

/** Returns a response without the quotations that the caller may not read. The errors keep their locations. */
export function withoutQuotations<Value>(value: Value, caller: Pick<Caller, "role">): Value {
  const hidden = quotations.filter(({ readableBy }) => !hasRole(caller, readableBy));
  const cut = (text: string): string =>
    hidden.reduce((rest, { pattern, replacement }) => rest.replace(pattern, replacement), text);
  const visit = (item: unknown): unknown => {
    if (typeof item === "string") return cut(item);
    if (Array.isArray(item)) return item.map(visit);
    if (typeof item !== "object" || item === null || Object.getPrototypeOf(item) !== Object.prototype)
      return item;
    if (isLazyList(item))
      return {
        length: item.length,
        slice: async (from: number, to: number) => visit(await item.slice(from, to)),
      };
    const isUnitProblem = "kind" in item && item.kind === "unit" && "message" in item;
    if (isUnitProblem && !hasRole(caller, "operator"))
      return { ...item, message: String(item.message).replace(/^failed: .*/s, "failed") };
    return Object.fromEntries(Object.entries(item).map(([key, field]) => [key, visit(field)]));
  };
  return hidden.length === 0 ? value : (visit(value) as Value);
}

export async function* eachWithoutQuotations<Item>(
  items: AsyncIterable<Item>,
  caller: Pick<Caller, "role">,
): AsyncIterable<Item> {
  for await (const item of items) yield withoutQuotations(item, caller);
}

export function errorWithoutQuotations(error: unknown, caller: Pick<Caller, "role">): unknown {
  if (!(error instanceof AppError) || hasRole(caller, "admin")) return error;
  const { message, errors, hint, reason } = error;
  const shown = withoutQuotations(
    { message, errors, ...(hint && { hint }), ...(reason && { reason }) },
    caller,
  );
  return new AppError(error.code, shown.message, { ...shown, cause: error });
}

/** Returns a node without the quotations in its problems and update errors. */
export function nodeWithoutQuotations<Node extends Pick<NodeResponse, "problems" | "updates">>(
  node: Node,
  caller: Pick<Caller, "role">,
): Node {
  const { problems, updates } = node;
  return {
    ...node,
    ...withoutQuotations({ ...(problems && { problems }), ...(updates && { updates }) }, caller),
  };
}
