// Release 0.6.0 stored one problem for each service of the head, and none for a lost disk. Its records have no kind.
import type { OpenProblem } from "../../state/problems/open-problem.ts";
import type { ProblemRecord } from "../../state/store/problem-store.ts";

/** Lets an open record of that release stand for the problems that its message has named, so that an upgrade announces none again. */
export function underEarlierKeys(
  problems: readonly OpenProblem[],
  open: readonly ProblemRecord[],
): readonly OpenProblem[] {
  const heirs = new Map<OpenProblem, ProblemRecord>();
  const causes = new Set<string>();
  const earlier = new Map(
    open.filter(({ kind }) => kind === undefined).map((record) => [record.key, record]),
  );
  if (earlier.size === 0) return problems;
  const keys = new Set(open.map(({ key }) => key));
  for (const [key, some] of Map.groupBy(problems, earlierKey)) {
    const record = earlier.get(key);
    if (record === undefined) continue;
    const named = some.filter(({ subject }) => record.text.includes(subject));
    for (const problem of named.length === 0 ? some.slice(0, 1) : named) {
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

function earlierKey({ key, kind, subject, component }: OpenProblem): string {
  if (kind === "http-outage") return `service ${subject} down`;
  if (kind === "http-service") return `service ${subject}`;
  if (kind === "certificate") return `service ${subject} certificate`;
  return component === undefined ? key : `head ${component}`;
}
