// Heads before 0.7.0 reject a request that has a field they do not know. This file rewrites a request for them.
import { type NodeReport, type PhaseReport, problemLimits } from "../../common/contract.ts";

/** The fields that each such release rejects although the next one accepts them, by route. The newest release is first. */
export const rejectedFields: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  "0.6.0": {
    "/phase": ["reportFollows", "unlimitedWait"],
    "/report": [
      "bonds.reason",
      "bonds.ports.reason",
      "hardware.disks.smartState",
      "problems.cause",
      "problems.offer",
      "storage.arrays.isUnchecked",
      "storage.disks.own",
      "storage.disks.owner",
      "storage.refusals.kind",
      "storage.refusals.array",
      "storage.refusals.disk",
    ],
  },
  "0.5.0": { "/report": ["hardware.disks.smart"], "/task-result": ["cables"] },
};

/** Yields the request as each of these releases accepts it, unless that is the same as the form before. */
export function* olderForms(route: string, body: object): Generator<string> {
  let last = JSON.stringify(body);
  const form: unknown = JSON.parse(JSON.stringify(withTexts(route, body)));
  for (const fields of Object.values(rejectedFields)) {
    for (const field of fields[route] ?? []) remove(form, field.split("."));
    const json = JSON.stringify(form);
    if (json !== last) yield json;
    last = json;
  }
}

/** Repeats as text the facts that would otherwise be lost with their fields. */
function withTexts(route: string, body: object): object {
  if (route === "/phase" && (body as PhaseReport).reportFollows)
    return { ...body, message: "report follows" };
  if (route !== "/report") return body;
  const { bonds = [], problems = [] } = body as NodeReport;
  const reasons = bonds
    .flatMap((bond) => [bond, ...bond.ports.map((port) => ({ ...port, name: `${bond.name}/${port.name}` }))])
    .flatMap(({ name, reason }) =>
      reason === undefined ? [] : { kind: "bond", subject: name, message: reason },
    );
  return reasons.length === 0
    ? body
    : { ...body, problems: [...problems, ...reasons].slice(0, problemLimits.count) };
}

/** Removes a field. A path that leads through a list applies to every item. */
function remove(value: unknown, path: readonly string[]): void {
  const [key = "", ...rest] = path;
  if (typeof value !== "object" || value === null) return;
  if (Array.isArray(value)) for (const item of value) remove(item, path);
  else if (rest.length === 0) Reflect.deleteProperty(value, key);
  else remove(Reflect.get(value, key), rest);
}
