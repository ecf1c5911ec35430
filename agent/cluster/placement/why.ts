import { type Column, plainTable } from "../../../common/table.ts";
import type { Candidate, Choice, Excluded } from "./choose.ts";
import type { Reply } from "./reserve.ts";
import { type JobNeeds, passingRefusals, type PlacementRefusal, refusalText } from "./request.ts";
import { waitsInTurn } from "./waitlist.ts";

export type NodeReply = Reply | { kind: "failed"; message: string };
export type Replies = ReadonlyMap<number, NodeReply>;

/** The result of a placement attempt: each node's reply, and the selected node. */
export type Outcome = {
  answers: Replies;
  /** The selected node and the reason for selecting it. Absent if no node was selected. */
  winner?: { id: number; reason: string };
};

const shown = 16;

const preferenceText = "; without --best, another node must be over 10% better";

/** Returns the lines that `mexec --why` prints, without trailing newlines. With `width`, their table fits a terminal. */
export type Explanation = (width?: number) => string[];

function figure(title: string, optional: number, value: (candidate: Candidate) => string): Column<Candidate> {
  return { title, optional, value, align: "right" };
}

function candidateColumns({ winner, answers }: Outcome): Column<Candidate>[] {
  return [
    { title: "", value: ({ id }) => (id === winner?.id ? "*" : "") },
    { title: "NODE", value: ({ home, name }) => (home ? `${name} (home)` : name) },
    { title: "COST", value: ({ cost }) => cost.total.toFixed(2), align: "right" },
    figure("CPU", 3, ({ cost }) => cost.cpu.toFixed(2)),
    figure("MEMORY", 4, ({ cost }) => cost.memory.toFixed(2)),
    figure("SERVING", 5, ({ cost }) => cost.serving.toFixed(2)),
    figure(
      "RUNNABLE",
      1,
      ({ estimate: { runnable, cores, speed } }) =>
        `${runnable.toFixed(1)}/${cores}${speed === 1 ? "" : ` x${speed.toFixed(2)}`}`,
    ),
    figure("FREE MB", 2, ({ estimate }) => String(Math.round(estimate.memoryFreeMiB))),
    figure("SENT", 6, ({ inFlight }) => String(inFlight)),
    figure("AGE", 7, ({ ageMs }) => `${(ageMs / 1000).toFixed(1)} s`),
    { title: "RESPONSE", value: ({ id }) => answerText(answers.get(id)) },
  ];
}

export function whyTable(choice: Choice, outcome: Outcome, width?: number): string[] {
  return [
    ...plainTable(candidateColumns(outcome), choice.ranked.slice(0, shown), width),
    ...(choice.ranked.length > shown ? [`and ${choice.ranked.length - shown} more`] : []),
    ...exclusions(choice)
      .slice(0, shown)
      .map(({ name, refusal }) => `excluded ${name}: it ${refusalText[refusal]}`),
    ...(choice.excluded.length > shown ? [`and ${choice.excluded.length - shown} more excluded`] : []),
    ...(choice.unseen === undefined
      ? []
      : [`${choice.unseen} more not considered: large clusters are sampled at random`]),
    ...(choice.excluded.some(({ refusal }) => refusal === "architecture")
      ? [`required architecture: ${choice.architecture}; --architecture selects another`]
      : []),
    `assumed job requirements: ${choice.needs.cores} ${choice.needs.cores === 1 ? "core" : "cores"}, ${choice.needs.memoryMiB} MiB`,
    ...(choice.needs.script === undefined ? [] : [estimateText(choice.needs)]),
    outcome.winner === undefined
      ? "no node selected: none can accept this job"
      : `${outcome.winner.reason}${isPreferred(choice, outcome) ? preferenceText : ""}`,
  ];
}

/** Returns true if the home node has won over a node whose lower cost counted less. */
function isPreferred({ ranked }: Choice, { winner }: Outcome): boolean {
  const home = ranked.find((each) => each.home && each.id === winner?.id);
  return (
    home !== undefined && ranked.some(({ cost, score }) => cost.total < home.cost.total && score > cost.total)
  );
}

/**
 * Returns the excluded nodes. Nodes with another architecture come last, because that reason is the least useful for
 * explaining why a job does not run.
 */
function exclusions({ excluded }: Choice): Excluded[] {
  const rank = ({ refusal }: Excluded): number => Number(refusal === "architecture");
  return excluded.toSorted((left, right) => rank(left) - rank(right));
}

function answerText(answer: NodeReply | undefined): string {
  if (answer === undefined) return "";
  switch (answer.kind) {
    case "accepted":
      return `accepted, ${answer.estimate.runnable.toFixed(1)} runnable`;
    case "refused":
      return `rejected: it ${refusalText[answer.refusal]}`;
    case "failed":
      return answer.message;
  }
}

export const homeReason = {
  first: "selected the home node: it is idle and this is the only job",
  best: "selected the home node: no other node is better",
  replies: "selected the home node: by the load in their responses, no other node is better",
  alone: "selected the home node: no other node can accept this job",
} as const;

/**
 * Returns why a retry may succeed: "refusals" if a node refused for a temporary reason, or "failures" if a request to a
 * node failed. Returns undefined if a retry cannot succeed. "refusals" takes precedence, because refusals usually end
 * sooner than connection failures.
 */
export function mayPass(choice: Choice, answers: Replies): "refusals" | "failures" | undefined {
  if (choice.decision.kind === "nowhere" && choice.decision.wait) return "refusals";
  if (choice.excluded.some(({ refusal }) => waitsInTurn(refusal))) return "refusals";
  const all = [...answers.values()];
  if (all.some((answer) => answer.kind === "refused" && passingRefusals.has(answer.refusal)))
    return "refusals";
  return all.some(({ kind }) => kind === "failed") ? "failures" : undefined;
}

/** Returns why each node was excluded or has refused the job. */
export function refusalsOf(
  { excluded }: Choice,
  answers: Replies,
): { id: number; refusal: PlacementRefusal }[] {
  const refused = [...answers].flatMap(([id, answer]) =>
    answer.kind === "refused" ? { id, refusal: answer.refusal } : [],
  );
  return [...refused, ...excluded];
}

/** Returns true if a node lacks memory that the user has not asked for. */
export function lacksGuessedMemory(choice: Choice, answers: Replies): boolean {
  return (
    choice.needs.reservesMemory !== true &&
    refusalsOf(choice, answers).some(({ refusal }) => refusal === "memory")
  );
}

function estimateText({ memoryMiB, script }: JobNeeds): string {
  const source = script === undefined ? "" : " from your earlier jobs of this program or script";
  return `${memoryMiB} MiB is an estimate${source}; declare the real size with --memory`;
}

/** Returns the message for a job that no node accepts, with the reasons of the first three nodes. */
export function nowhereText(choice: Choice, answers: Replies): string {
  const refused = [...answers].flatMap(([id, answer]) => {
    const name = choice.ranked.find((one) => one.id === id)?.name ?? String(id);
    if (answer.kind === "failed") return [`${name}: ${answer.message}`];
    return answer.kind === "refused" ? [`${name} ${refusalText[answer.refusal]}`] : [];
  });
  const reasons = [
    ...refused,
    ...exclusions(choice).flatMap(({ name, refusal }) =>
      refusal === "head" ? [] : `${name} ${refusalText[refusal]}`,
    ),
  ];
  if (reasons.length === 0) return "no node matches the request";
  const more = reasons.length > 3 ? `, and ${reasons.length - 3} more` : "";
  const remedy = lacksGuessedMemory(choice, answers) ? `; ${estimateText(choice.needs)}` : "";
  return `no node can accept the job: ${reasons.slice(0, 3).join(", ")}${more}${remedy}`;
}

export function tooManyCoresText(cores: number, largest: number): string {
  return `no node can accept the job: it needs ${cores} cores, and the largest machine that may run it has ${largest}`;
}
