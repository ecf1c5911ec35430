import { inTextNotation } from "../state/inventory/per-node.ts";
import { ErrorList, type Report } from "../state/inventory/validate/report.ts";
import { AppError, type ValidationError } from "../base/lib/errors.ts";
import type { AddNodesRequest, GroupRequest, UpdateNodesRequest } from "../state/model/change-requests.ts";
import type { ChangeResponse, ChangeResult } from "../state/model/responses/changes.ts";
import { consents } from "../state/model/hazards.ts";
import { inventoryReason, rejection, summarizeErrors } from "../state/model/inventory-errors.ts";
import { pathText } from "../state/model/settings/path.ts";
import {
  type AddNodesText,
  type GroupText,
  parseAddNodes,
  parseGroup,
  parseUpdateNodes,
  type UpdateNodesText,
} from "../state/inventory/request-text.ts";

// Converts the flags of the node and group commands to requests, and the errors of those requests back to flags.

/** Calls a use case, directly or through the API. */
type Send<Request> = (request: Request) => Promise<ChangeResult>;

export function addNodesFromFlags(flags: AddNodesText, send: Send<AddNodesRequest>): Promise<FlagResult> {
  return submit((report) => parseAddNodes(flags, report), send, rejection.addNodes(flags.range));
}

export function updateNodesFromFlags(
  flags: UpdateNodesText,
  send: Send<UpdateNodesRequest>,
): Promise<FlagResult> {
  return submit((report) => parseUpdateNodes(flags, report), send, rejection.updateNodes(flags.range));
}

export function saveGroupFromFlags(flags: GroupText, send: Send<GroupRequest>): Promise<FlagResult> {
  return submit((report) => parseGroup(flags, report), send, rejection.group(flags.name));
}

/** The result of a change as the commands print it. */
export type FlagResult = Omit<ChangeResult, "failed"> & Pick<ChangeResponse, "failed">;

/** Converts the outcome of a node or group use case to the response and errors that the commands print. */
export async function flagResponse(result: Promise<ChangeResult>): Promise<FlagResult> {
  const response = await mapErrors(result, flagErrors);
  return {
    ...response,
    failed: response.failed.map(({ name, ...failure }) => ({ name, message: flagMessage(failure) })),
  };
}

/** Converts the errors of a plan, an apply or a rollback. Those of a cluster file already have their position in the file. */
export function withFlagWording<T>(result: Promise<T>): Promise<T> {
  return mapErrors(result, (errors) =>
    errors.map((error) => {
      const [kind, name = "", ...field] = error.path;
      const isOwned =
        error.source === undefined && (kind === "node" || kind === "group" || kind === "service");
      const path = isOwned ? [kind === "node" ? name : `${kind} ${name}`, ...field] : error.path;
      return { ...error, path, message: flagMessage(error) };
    }),
  );
}

/** Converts errors in stored nodes and groups for display. */
export function storedErrors(errors: readonly ValidationError[]): ValidationError[] {
  return summarizeErrors(errors).map((error) => ({ path: error.path, message: flagMessage(error) }));
}

/** Parses flags into a request and sends it. `rejected` is the message that introduces the errors of an invalid request. */
function submit<Request extends { dryRun?: boolean }>(
  parse: (report: Report) => Request,
  send: Send<Request>,
  rejected: string,
): Promise<FlagResult> {
  const errors = new ErrorList();
  const request = parse(errors.report);
  const syntaxErrors = errors.list();
  if (syntaxErrors.length === 0) return flagResponse(send(request));
  // A dry run checks the flags that could be parsed, so that the user sees all errors at once.
  return flagResponse(throwAllErrors(syntaxErrors, send({ ...request, dryRun: true }), rejected));
}

/** Throws the syntax errors together with the errors that a dry run finds in the other fields. */
async function throwAllErrors(
  syntaxErrors: readonly ValidationError[],
  dryRun: Promise<unknown>,
  rejected: string,
): Promise<never> {
  const unparsedFields = new Set(syntaxErrors.map(({ path }) => path.join()));
  const otherErrors = (await invalidValues(dryRun)).filter(({ path }) => !unparsedFields.has(path.join()));
  throw new AppError("invalid", rejected, { errors: [...syntaxErrors, ...otherErrors] });
}

/** Returns the invalid values that the dry run of an incomplete request finds. */
async function invalidValues(dryRun: Promise<unknown>): Promise<readonly ValidationError[]> {
  try {
    await dryRun;
    return [];
  } catch (error) {
    if (!(error instanceof AppError)) throw error;
    if (error.reason?.code === "invalid-values") return error.errors;
    // A template may fail only because a field that could not be parsed is missing.
    if (error.reason?.code === "template-errors") return [];
    throw error;
  }
}

async function mapErrors<T>(
  result: Promise<T>,
  convert: (errors: readonly ValidationError[]) => ValidationError[],
): Promise<T> {
  try {
    return await result;
  } catch (error) {
    if (!(error instanceof AppError)) throw error;
    throw new AppError(error.code, error.message, {
      errors: convert(error.errors),
      reason: error.reason,
      hint: flagHint(error),
      cause: error,
    });
  }
}

/** The flag for each field of a request, in the order in which errors are listed. */
export const flagNames: ReadonlyMap<string, string> = new Map([
  ["macs", "--mac"],
  ["addMacs", "--add-mac"],
  ["fromDiscovered", "--from-discovered"],
  ["ip", "--ip"],
  ["serial", "--serial"],
  ["uuid", "--uuid"],
  ["relayPort", "--relay-port"],
  ["clientIds", "--client-id"],
  ["note", "--note"],
  ["options", "--option"],
  ["image", "--image"],
  ["loader", "--loader"],
  ["groups", "--group"],
  ["addGroups", "--add-group"],
  ["removeGroups", "--remove-group"],
  ["kernelArguments", "--kernel-argument"],
  ["addKernelArguments", "--add-kernel-argument"],
  ["removeKernelArguments", "--remove-kernel-argument"],
  ["unset", "--unset"],
  ["settings", "--setting"],
  ["rename", "--rename"],
  ["like", "--like"],
]);

/** The flag for each field that accepts a hazard. */
export const consentFlags = { force: "--force", bmcMoved: "--bmc-moved" } as const;

const fieldOrder = [...flagNames.keys()];

/** Replaces field paths with flags. Invalid values come first, then conflicts with other nodes, then errors in effective settings. */
function flagErrors(errors: readonly ValidationError[]): ValidationError[] {
  const ranked = errors.map(flagError).toSorted((one, other) => one.rank - other.rank);
  return storedErrors(ranked.map(({ error }) => error));
}

function flagError(error: ValidationError): { error: ValidationError; rank: number } {
  const [kind, name, ...inNode] = error.path;
  const [field = "", ...rest] = kind === "node" ? inNode : error.path;
  const flag = kind === "node" && field === "settings" ? undefined : flagNames.get(field);
  const lastRank = fieldOrder.length;
  if (flag === undefined) return { error, rank: lastRank };
  const location = field === "settings" && rest.length > 0 ? `${flag} ${pathText(rest)}` : flag;
  const reason = kind === "node" ? inventoryReason(error) : undefined;
  // The flag does not identify the node, so the message of a conflict has to.
  if (reason?.code === "already-used" || reason?.code === "listed-twice") {
    const conflict =
      reason.code === "already-used" ? `is already used by ${reason.owner}` : "is listed twice";
    return { error: { path: [location], message: `${reason.value} of ${name} ${conflict}` }, rank: lastRank };
  }
  return { error: { path: [location], message: inTextNotation(error) }, rank: fieldOrder.indexOf(field) };
}

/** Rewords the advice in an error so that it names a flag. The use cases cannot, because they also serve the API. */
function flagMessage(error: Pick<ValidationError, "message" | "reason">): string {
  const reason = inventoryReason(error);
  if (reason?.code === "node-is-up") return "is up: shut it down first, or use --force";
  if (reason?.code !== "foreign-mac") return error.message;
  const affected = reason.affected === undefined ? "" : ` (${reason.affected})`;
  return `${reason.mac} is not one of the node's MAC addresses; add it with --add-mac${affected}`;
}

function flagHint(error: AppError): string | undefined {
  const reason = inventoryReason(error);
  if (reason?.code === "node-is-up") return "shut them down first, or use --force";
  if (reason?.code === "hazard") return consents[reason.requires].hint(consentFlags[reason.requires]);
  if (reason?.code === "rename-effects")
    return "first let the template, range or slurm.conf accept the new name, or review --dry-run and add --force";
  if (reason?.code === "taken-directory")
    return "move the directories on the file server to the new names, and add --force";
  if (reason?.code === "nothing-to-set") return "provision set-node --help";
  if (reason?.code === "group-has-members")
    return `provision remove-group ${reason.group} --force, which also takes its members out of it`;
  if (reason?.code === "group-has-children")
    return `provision set-group ${reason.child} --remove-group …, or add --force`;
  return error.hint;
}
