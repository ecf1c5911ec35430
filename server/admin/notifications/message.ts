import { escapeControls } from "../../../common/escape-controls.ts";
import { shorten } from "../../../common/shorten.ts";
import { formatTime } from "../../../common/time.ts";
import { namesText } from "../../state/model/names-text.ts";
import type { ProblemRecord } from "../../state/store/problem-store.ts";
import { byCause } from "../../state/problems/open-problem.ts";

/** `cause` is the text of the problem in the same list from which this one follows. */
type Item = Pick<ProblemRecord, "text" | "startedAtMs" | "endedAtMs"> &
  Record<"node" | "kind" | "subject" | "remedy" | "cause", string | undefined>;

/** The command gets this object with `format: json`, and otherwise only its text. The subject has no text that a node has sent. */
export type Message = {
  subject: string;
  text: string;
  head: string;
  started: Item[];
  ended: Item[];
  open: number;
};

/** The text lists this many different problems under each heading. */
const maxListed = 50;

/** Matches the pieces of a long line. Mail servers reject a line of more than 998 bytes. */
const linePiece = /\S.{0,239}(?= |$)|\S{240}/gu;

/** Describes changes in one message. `open` is the number of problems that have not ended. */
export function messageAbout(changes: readonly ProblemRecord[], open: number, head: string): Message {
  const started = itemsOf(changes.filter(({ endedAtMs }) => endedAtMs === undefined));
  const ended = itemsOf(changes.filter(({ endedAtMs }) => endedAtMs !== undefined));
  const summaries = Object.entries({ started, ended })
    .filter(([, some]) => some.length > 0)
    .map(
      ([verb, some]) =>
        `${countText(some.filter(({ cause }) => cause === undefined).length)} ${verb} (${shorten(ownersOf(some), 60)})`,
    );
  const subject = `Provision on ${head}: ${summaries.join(", ")}`;
  const rest =
    open === 0
      ? "No problem is open."
      : `Still open: ${countText(open)}. See provision status, and provision why NODE.`;
  const lines = [subject, "", ...section("Started:", started), ...section("Ended:", ended), rest];
  return { subject, text: `${lines.join("\n")}\n`, head, started, ended, open };
}

export function testMessage(open: number, head: string): Message {
  const subject = `Provision on ${head}: test message`;
  return {
    subject,
    text: `${subject}\n\nProblems will be reported in the same way.\n`,
    head,
    started: [],
    ended: [],
    open,
  };
}

function itemsOf(records: readonly ProblemRecord[]): Item[] {
  const itemOf = (
    { node, kind, subject, text, remedy, startedAtMs, endedAtMs }: ProblemRecord,
    cause?: Item,
  ): Item => ({
    node,
    kind,
    subject,
    text: escapeControls(text),
    remedy: remedy && escapeControls(remedy),
    cause: cause?.text,
    startedAtMs,
    endedAtMs,
  });
  return byCause(records).flatMap(({ problem, consequences }) => {
    const cause = itemOf(problem);
    return [cause, ...consequences.map((each) => itemOf(each, cause))];
  });
}

/** Every line is indented, because mail(1) takes a line that starts with `~!` for a shell command. */
function indented(line: string, indent: string): string[] {
  return (line.match(linePiece) ?? []).map((piece, index) => `${indent}${index === 0 ? "" : "  "}${piece}`);
}

function section(title: string, items: readonly Item[]): string[] {
  if (items.length === 0) return [];
  const byTextOfCause = Map.groupBy(items, ({ cause }) => cause);
  const groups = [...Map.groupBy(byTextOfCause.get(undefined) ?? [], ({ text }) => text)];
  const lines = groups.slice(0, maxListed).flatMap(([text, some]) => {
    const from = formatTime(some.reduce((first, each) => Math.min(first, each.startedAtMs), Infinity));
    const lastMs = some.reduce((last, each) => Math.max(last, each.endedAtMs ?? 0), 0);
    const time = lastMs === 0 ? `since ${from}` : `from ${from} to ${formatTime(lastMs)}`;
    const below = [...new Set(byTextOfCause.get(text)?.map((each) => each.text))].slice(0, maxListed);
    if (lastMs === 0 && some[0]?.remedy !== undefined) below.push(`try: ${some[0].remedy}`);
    return [
      ...indented(`${ownersOf(some)}: ${text} (${time})`, "  "),
      ...below.flatMap((line) => indented(line, "    ")),
    ];
  });
  const more = groups.length - maxListed;
  return [title, ...lines, ...(more > 0 ? [`  and ${more} more, which the head's log lists`] : []), ""];
}

function ownersOf(items: readonly Item[]): string {
  const nodes = [...new Set(items.flatMap(({ node }) => node ?? []))];
  const head = items.some(({ node }) => node === undefined) ? ["head"] : [];
  return [...head, ...(nodes.length > 0 ? [namesText(nodes)] : [])].join(", ");
}

function countText(count: number): string {
  return `${count} problem${count === 1 ? "" : "s"}`;
}
