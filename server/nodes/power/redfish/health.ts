import type { BmcSeverity } from "../../../state/model/responses/bmc.ts";
import { refused } from "../failures.ts";
import type { HealthProblem } from "../health.ts";
import type { Machine } from "./machine.ts";
import { uncoveredParts } from "./parts.ts";
import { textAt, valueAt } from "./replies.ts";
import type { Resources } from "./resources.ts";

/** Vendors put the health of subsystems at most this deep into a resource. */
const maxDepth = 4;

/** Converts a Redfish `Health` or `Severity`. Returns undefined for a value that is none. */
export function severityOf(value: unknown): BmcSeverity | "ok" | undefined {
  const text = typeof value === "string" ? value : "";
  if (/^(?:critical|fatal)$/i.test(text)) return "critical";
  if (/^(?:warning|caution)$/i.test(text)) return "warning";
  return /^(?:ok|informational|info|normal)$/i.test(text) ? "ok" : undefined;
}

/** Returns what is wrong with a machine now. @throws AppError if the BMC does not report the health of the host */
export async function healthProblems(
  { systems, chassis }: Machine,
  resources: Resources,
): Promise<HealthProblem[]> {
  const problems = [
    ...systems.flatMap((system) => problemsOf(system, subjectOf(system, "system"))),
    ...chassis.flatMap((each) => problemsOf(each, subjectOf(each, "chassis"))),
  ];
  for (const owner of [...systems, ...chassis])
    for (const { name, resource } of await uncoveredParts(owner, resources))
      problems.push(...problemsOf(resource, name));
  if (problems.length === 0 && worstOf(systems[0]) === undefined)
    throw refused("the BMC does not report the health of the system");
  return problems;
}

function subjectOf(resource: unknown, kind: string): string {
  return `${kind} ${textAt(resource, "Id") ?? ""}`.trim();
}

/** Subsystems only explain a bad health. By themselves, they also warn of things such as an unused network port. */
function problemsOf(resource: unknown, subject: string): HealthProblem[] {
  const severity = worstOf(resource);
  if (severity === undefined || severity === "ok") return [];
  const conditions = [valueAt(resource, "Status", "Conditions")]
    .flat()
    .flatMap((each) => textAt(each, "Message") ?? textAt(each, "MessageId") ?? []);
  const causes = [...conditions, ...badSubsystems(resource, maxDepth)].join(", ");
  return [{ severity, text: causes === "" ? subject : `${subject}: ${causes}` }];
}

function worstOf(resource: unknown): BmcSeverity | "ok" | undefined {
  const keys = ["Health", "HealthRollup", "HealthRollUp"];
  const found = new Set(keys.map((key) => severityOf(valueAt(resource, "Status", key))));
  return (["critical", "warning", "ok"] as const).find((severity) => found.has(severity));
}

function badSubsystems(resource: unknown, depth: number): string[] {
  if (depth === 0 || typeof resource !== "object" || resource === null) return [];
  return Object.entries(resource).flatMap(([name, value]) =>
    (worstOf(value) ?? "ok") === "ok" ? badSubsystems(value, depth - 1) : [name],
  );
}
