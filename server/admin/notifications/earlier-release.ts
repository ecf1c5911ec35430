// Release 0.6.0 stored one problem for each service of the head, and none for a lost disk. Its records have no kind.
import { type OpenProblem, ownKey } from "../../state/problems/open-problem.ts";
import type { ProblemRecord } from "../../state/store/problem-store.ts";

/**
 * Lets an open record of that release stand for the problems that its message has named or counted, so that an upgrade announces none again.
 * `covered` remembers the keys of those problems by the key of the record, so that a later problem does not take their place.
 */
export function underEarlierKeys(
  problems: readonly OpenProblem[],
  open: readonly ProblemRecord[],
  covered: Map<string, ReadonlySet<string>>,
): readonly OpenProblem[] {
  const heirs = new Map<OpenProblem, ProblemRecord>();
  const causes = new Set<string>();
  const earlier = new Map(open.filter(isEarlier).map((record) => [record.key, record]));
  if (earlier.size === 0) return problems;
  const keys = new Set(open.map(({ key }) => key));
  for (const [key, some] of Map.groupBy(problems, earlierKey)) {
    const record = earlier.get(key);
    if (record === undefined) continue;
    const unclaimed = some.filter((each) => each.key === key || !keys.has(each.key));
    const known = covered.get(key);
    const named = unclaimed.filter(
      (each) => known?.has(each.key) === true || record.text.includes(each.subject),
    );
    const own = named.length === 0 && known === undefined ? unclaimed : named;
    if (own.length > 0) covered.set(key, new Set([...(known ?? []), ...own.map((each) => each.key)]));
    for (const problem of own) {
      if (problem.key !== key) heirs.set(problem, record);
      if (problem.causeKey !== undefined) causes.add(problem.causeKey);
    }
  }
  return problems.flatMap((problem) => {
    if (causes.has(problem.key) && !keys.has(problem.key)) return [];
    const record = heirs.get(problem);
    if (record === undefined) return problem;
    // Only the front end's problems had the severities that they have now.
    return {
      ...problem,
      key: record.key,
      ...(problem.component !== "frontend" && { severity: record.severity ?? 0 }),
    };
  });
}

/** A record that has been sent again has a kind, but still its earlier key. */
function isEarlier({ key, kind, subject = "", nodeId }: ProblemRecord): boolean {
  return kind === undefined || (nodeId === undefined && key !== `head ${ownKey({ kind, subject })}`);
}

function earlierKey({ key, kind, subject, component }: OpenProblem): string {
  if (kind === "http-outage") return `service ${subject} down`;
  if (kind === "http-service") return `service ${subject}`;
  if (kind === "certificate") return `service ${subject} certificate`;
  return component === undefined ? key : `head ${component}`;
}
