import { type FeatureFindings, withFindings } from "../../state/model/findings.ts";

/** Reports a failed setup of the BMC, and recent errors in its event log. */
export const bmcFindings: FeatureFindings = {
  why: async (why, { bmcProblems }) => {
    // A BMC that has just failed to report the power state is not asked again, because another failed login could lock the account.
    const problems = await bmcProblems(why.power !== "unknown");
    const hints = new Set(problems.flatMap(({ hint }) => hint ?? []));
    return withFindings(
      why,
      problems.map(({ message }) => message),
      [...hints],
    );
  },
};
