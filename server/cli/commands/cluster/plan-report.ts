import { foldNames, namesOf } from "../../../../common/fold-names.ts";
import type { Style } from "../../../../common/text-style.ts";
import type { PlanResponse, PlannedChange, ValueChange } from "../../../state/model/responses/changes.ts";
import { secretWarnings } from "../../../state/model/secret-change-text.ts";
import type { Run } from "../../run.ts";
import { type Difference, FileDiffs, fileTitle } from "../../../state/model/file-diffs.ts";
import { printDiffLines } from "../../output/diff-lines.ts";
import type { Terminal } from "../../output/terminal.ts";
import { foldChanges } from "./plan-sequences.ts";

const signs: Readonly<Record<PlannedChange["change"], { sign: string; style: Style }>> = {
  added: { sign: "+", style: "green" },
  removed: { sign: "-", style: "red" },
  changed: { sign: "~", style: "yellow" },
};

/** Prints a plan. Nodes whose values are equal or count up are printed once, as a range. */
export function reportPlan({ terminal }: Run, answer: PlanResponse): void {
  const { groups, nodes, services = [], siteFiles = [], reboots } = answer;
  const printer: Printer = { terminal, diffs: new FileDiffs(answer.privateFiles), printed: new Map() };
  for (const group of groups) printChange(printer, `group ${group.name}`, [group]);
  for (const alike of foldChanges(nodes)) printChange(printer, namesOf(alike), alike);
  for (const service of services) printChange(printer, `service ${service.name}`, [service]);
  for (const file of siteFiles) {
    const { sign, style } = signs[file.change];
    const difference = printer.diffs.ofSiteFile(file);
    terminal.out(
      terminal.paint(style, `${sign} ${fileTitle({ path: file.path, owners: [], ...difference })}`),
    );
    printDiffLines(terminal, difference.lines, 4);
  }
  if (groups.length + nodes.length + services.length + siteFiles.length === 0) terminal.out("no changes");
  else terminal.out(countsText(answer));
  for (const line of rebootLines(reboots)) terminal.out(line);
  for (const warning of [...(answer.warnings ?? []), ...secretWarnings(answer)])
    terminal.err(`provision: warning: ${warning}`);
  if (answer.protected.length > 0 && !answer.applied)
    terminal.out(
      terminal.paint("red", `removing nodes that are up requires --force: ${foldNames(answer.protected)}`),
    );
  if (answer.reassigned !== undefined && !answer.applied)
    terminal.out(
      terminal.paint(
        "red",
        `exchanging the machines of nodes that are up requires --force: ${foldNames(answer.reassigned)}`,
      ),
    );
}

/** The fields by which the head recognizes a machine. */
const identifiers = new Set(["macs", "serial", "uuid", "clientIds", "relayPort"]);

const longestValue = 2000;

/** `printed` has the place where each diff was printed, so that it appears only once. */
type Printer = {
  terminal: Terminal;
  diffs: FileDiffs;
  printed: Map<Difference, { name: string; path: string }>;
};

function printChange(
  { terminal, diffs, printed }: Printer,
  name: string,
  alike: readonly PlannedChange[],
): void {
  if (alike[0] === undefined) return;
  const { change, renamedFrom, values } = alike[0];
  const { sign, style } = signs[change];
  const print = (line: string): void => terminal.out(terminal.paint(style, line));
  print(`${sign} ${name}${renamedFrom === undefined ? "" : ` (renamed from ${renamedFrom})`}`);
  if (change === "removed") return;
  for (const value of values) {
    const { path } = value;
    const difference = diffs.ofValue(value);
    const earlier = difference && printed.get(difference);
    if (difference === undefined) print(`    ${valueText(value, change, alike)}`);
    else if (earlier?.path === path) print(`    ${path}: (the same change as for ${earlier.name})`);
    else if (earlier !== undefined)
      print(`    ${path}: (the same change as in ${earlier.path} of ${earlier.name})`);
    else {
      print(`    ${path}:${difference.note === "" ? "" : ` (${difference.note})`}`);
      printDiffLines(terminal, difference.lines, 6);
      if (difference.lines.length > 0) printed.set(difference, { name, path });
    }
    if (change === "added" && path === "ip" && !values.some((each) => identifiers.has(each.path)))
      print("    macs: none (cannot boot until it has a MAC address)");
  }
}

function valueText(
  { path, before, after, chosen }: ValueChange,
  change: PlannedChange["change"],
  alike: readonly PlannedChange[],
): string {
  if (change === "changed") return `${path}: ${shown(before)} -> ${shown(after)}`;
  const last = alike.at(-1)?.values.find((value) => value.path === path)?.after;
  const isRow = alike.length > 1 && JSON.stringify(last) !== JSON.stringify(after);
  return `${path}: ${shown(after)}${isRow ? ` to ${shown(last)}` : ""}${chosen === true ? " (chosen automatically)" : ""}`;
}

function shown(value: unknown): string {
  if (value === undefined) return "none";
  if (Array.isArray(value) && value.every((item) => typeof item === "string")) return value.join(" ");
  const text = typeof value === "string" ? value : JSON.stringify(value);
  if (text.length > longestValue) return `(${text.length} characters; use --json to see them)`;
  return /\p{Cc}/u.test(text) ? JSON.stringify(text) : text;
}

function countsText({ nodes, groups, services = [], siteFiles = [] }: PlanResponse): string {
  type Changes = readonly Pick<PlannedChange, "change">[];
  const count = (list: Changes, change: PlannedChange["change"]): number =>
    list.filter((each) => each.change === change).length;
  const part = (list: Changes, what: string): string =>
    `${what}: ${count(list, "added")} added, ${count(list, "changed")} changed, ${count(list, "removed")} removed`;
  return [
    part(nodes, "nodes"),
    ...(groups.length === 0 ? [] : [part(groups, "groups")]),
    ...(services.length === 0 ? [] : [part(services, "services")]),
    ...(siteFiles.length === 0 ? [] : [part(siteFiles, "site files")]),
  ].join("; ");
}

/** Only what runs now has to be booted; the others take it with their next boot. */
function rebootLines(reboots: PlanResponse["reboots"]): string[] {
  const alike = Map.groupBy(reboots, ({ up, because }) => JSON.stringify([up, because]));
  return [...alike.values()].flatMap((some) => {
    const [first] = some;
    if (first === undefined) return [];
    const names = foldNames(some.map(({ node }) => node));
    const because =
      first.because.length > 6
        ? [...first.because.slice(0, 5), `${first.because.length - 5} more`]
        : first.because;
    const what = first.up ? "reboot required" : "takes effect at next boot";
    return [`${what}: ${names} (${because.join(", ")})`];
  });
}
