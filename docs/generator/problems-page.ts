import { foundKinds, headKinds, type KindDetails, reportedKinds } from "../../server/state/problems/kinds.ts";
import { page, table } from "./markdown.ts";

/** Renders the list of the kinds of problems. */
export function renderProblemsPage(): string {
  return page("Problems", [
    `\`provision status\`, \`doctor\`, the dashboard, the [metrics](metrics.md) and [notifications](notifications.md) show the same list of problems.
\`provision why\` shows those of one node. Each problem has a kind, a subject, a text and a remedy. One that follows from another, such as an array
that lacks a disk, is shown below its cause.`,
    "## Planned work",
    `These raise no alarm: they do not fail \`status --check\`, and appear only in \`why\`, in the dashboard's pages of nodes,
and in \`status --json\` with \`planned: true\`.

- The problems of a drained node, except wrong parity and the failure of an array other than RAID 0. Drain a node before you repair it,
  and undrain it when \`why\` shows no problem.
- The silence of a node after \`provision reboot\` or a power command, by default for 20 minutes. A node that was shut down or powered off has no problem.
- Slurm's pause during the rotation of its key.

A pending reboot, an outdated image and a single incident such as an out-of-memory kill are not problems.`,
    "## Nodes",
    kindsTable({ ...foundKinds, ...reportedKinds }),
    "## The head",
    kindsTable(headKinds),
  ]);
}

function kindsTable(kinds: Readonly<Record<string, KindDetails>>): string {
  const rows = Object.entries(kinds).toSorted(([one], [other]) => one.localeCompare(other, "en"));
  return table(
    ["Kind", "Meaning", "Usual remedy"],
    rows.map(([kind, { meaning, remedy }]) => [`\`${kind}\``, meaning, remedyText(remedy)]),
  );
}

/** A remedy that is a command has its explanation after several spaces. */
function remedyText(remedy: string): string {
  return remedy
    .replace(/^(?:provision|ssh|journalctl|getent) .*?(?= {2}|$)/, "`$&`")
    .replace(/ {2,}/, " ")
    .replace(/^[a-z]/, (letter) => letter.toUpperCase());
}
