import type { HeadProblem } from "../../state/problems/open-problem.ts";
import type { FailingForwarder } from "./forwarder-health.ts";

const failureTexts = {
  silent: "does not respond",
  refused: "refuses the head's queries",
  error: "responds only with SERVFAIL",
};

const describeFailure = ({ address, failure }: FailingForwarder): string =>
  `the forwarder ${address} ${failureTexts[failure]}`;

/** Returns the problems of the failing forwarders among `total`, and a note for each that may be working as intended. */
export function forwarderProblems(
  failing: readonly FailingForwarder[],
  total: number,
): { problems: HeadProblem[]; notes: string[] } {
  const { certain = [], doubtful = [] } = Object.groupBy(failing, ({ isCertain }) =>
    isCertain ? "certain" : "doubtful",
  );
  const notes = doubtful.map((each) => `${describeFailure(each)}, and has not resolved any name yet`);
  const outage = { kind: "dns-forwarders", subject: "dns" } as const;
  const problems: HeadProblem[] =
    certain.length > 0 && failing.length === total
      ? [
          {
            ...outage,
            text: `nodes cannot resolve outside names: ${failing.map(describeFailure).join("; ")}`,
          },
        ]
      : [];
  if (total > 1)
    for (const each of certain)
      problems.push({
        kind: "dns-forwarder",
        subject: each.address,
        text: describeFailure(each),
        follows: outage,
      });
  return { problems, notes };
}
