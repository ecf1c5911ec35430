import { foldNames, namesOf } from "../../../../common/fold-names.ts";
import type { PlanResponse, PlannedChange, ValueChange } from "../../../state/model/responses/changes.ts";
import { secretWarnings } from "../../../state/model/secret-change-text.ts";
import type { Run } from "../../run.ts";
import type { Style } from "../../output/terminal.ts";
import { foldChanges } from "./plan-sequences.ts";

const signs: Readonly<Record<PlannedChange["change"], { sign: string; style: Style }>> = {
  added: { sign: "+", style: "green" },
  removed: { sign: "-", style: "red" },
  changed: { sign: "~", style: "yellow" },
};

/** Prints a plan. Nodes whose values are equal or count up are printed once, as a range. */
export function reportPlan({ terminal }: Run, answer: PlanResponse): void {
  const { groups, nodes, services = [], reboots } = answer;
  for (const group of groups) {
    for (const line of changeLines(`group ${group.name}`, group, [group]))
      terminal.out(terminal.paint(signs[group.change].style, line));
  }
  for (const alike of foldChanges(nodes)) {
    const [first] = alike;
    if (first === undefined) continue;
    const names = namesOf(alike);
    for (const line of changeLines(names, first, alike))
      terminal.out(terminal.paint(signs[first.change].style, line));
  }
  for (const service of services) {
    for (const line of changeLines(`service ${service.name}`, service, [service]))
      terminal.out(terminal.paint(signs[service.change].style, line));
  }
  if (groups.length + nodes.length + services.length === 0) terminal.out("no changes");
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
const identifiers = ["macs", "serial", "uuid", "clientIds", "relayPort"];

/** Only the content of a file is longer than this. */
const longestValue = 2000;

function changeLines(
  name: string,
  { change, renamedFrom, values }: PlannedChange,
  alike: readonly PlannedChange[],
): string[] {
  const { sign } = signs[change];
  const was = renamedFrom === undefined ? "" : ` (renamed from ${renamedFrom})`;
  // Of what goes its name says enough.
  const listed = change === "removed" ? [] : values;
  const lines = listed.map((value) => valueText(value, change, alike));
  const has = (path: string): boolean => values.some((value) => value.path === path);
  if (change === "added" && has("ip") && !identifiers.some(has))
    lines.splice(1, 0, "macs: none (cannot boot until it has a MAC address)");
  return [`${sign} ${name}${was}`, ...lines.map((line) => `    ${line}`)];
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

function countsText({ nodes, groups, services = [] }: PlanResponse): string {
  const count = (list: readonly PlannedChange[], change: PlannedChange["change"]): number =>
    list.filter((each) => each.change === change).length;
  const part = (list: readonly PlannedChange[], what: string): string =>
    `${what}: ${count(list, "added")} added, ${count(list, "changed")} changed, ${count(list, "removed")} removed`;
  return [
    part(nodes, "nodes"),
    ...(groups.length === 0 ? [] : [part(groups, "groups")]),
    ...(services.length === 0 ? [] : [part(services, "services")]),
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
