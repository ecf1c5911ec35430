import { optionText } from "../dhcp-options/option-text.ts";
import { clientIdText, relayPortText } from "../model/machine-identity.ts";
import type { Group } from "../model/node.ts";
import type { PlannedChange } from "../model/responses/changes.ts";
import { bmcSecrets, hiddenText } from "../model/settings/hidden.ts";
import { type OwnSetting, ownSettings } from "../model/settings/own.ts";
import { parsePath, shapeAt } from "../model/settings/path.ts";
import { settingText } from "../model/settings/text.ts";
import type { Settings } from "../model/settings/settings.ts";
import type { NodeValues } from "../store/node-store.ts";
import type { NodeUpdate } from "./change.ts";

/** What a change says of a node that comes or goes. */
export function nodeText(node: NodeValues): string {
  const { serial, uuid, clientIds = [], relayPort } = node;
  const identifiers = [
    ...(serial === undefined ? [] : [`serial number ${serial}`]),
    ...(uuid === undefined ? [] : [`UUID ${uuid}`]),
    ...clientIds.map((id) => `client identifier ${clientIdText(id)}`),
    ...(relayPort === undefined ? [] : [`relay port ${relayPortText(relayPort)}`]),
  ];
  const noPort = identifiers.length === 0 ? ["no MAC yet"] : [];
  const parts = [node.ip, ...(node.macs.length === 0 ? noPort : [node.macs.join(" ")]), ...identifiers];
  if (node.groups.length > 0) parts.push(node.groups.map((group) => `@${group}`).join(" "));
  if (node.image !== undefined) parts.push(`image ${node.image}`);
  if (node.loader !== undefined) parts.push(`loader ${node.loader}`);
  parts.push(...(node.options ?? []).map((option) => `option ${optionText(option)}`));
  return [...parts, ...settingTexts(node.settings)].join(", ");
}

/** What a change says of a group that is there now. */
export function groupText(group: Group): string {
  return [
    ...(group.groups ?? []).map((parent) => `parent @${parent}`),
    ...(group.image === undefined ? [] : [`image ${group.image}`]),
    ...(group.loader === undefined ? [] : [`loader ${group.loader}`]),
    ...(group.kernelArguments.length === 0 ? [] : [`kernel arguments ${group.kernelArguments.join(" ")}`]),
    ...(group.options ?? []).map((option) => `option ${optionText(option)}`),
    ...settingTexts(group.settings),
  ].join(", ");
}

/** Labels for the paths of a diff, in the order of the lines. Other fields are labelled with their path. */
const labels: ReadonlyMap<string, string> = new Map([
  ["ip", "ip"],
  ["macs", "mac"],
  ["serial", "serial number"],
  ["uuid", "uuid"],
  ["clientIds", "client identifier"],
  ["relayPort", "relay port"],
  ["groups", "group"],
  ["image", "image"],
  ["loader", "loader"],
  ["kernelArguments", "kernel arguments"],
]);

/** Formats the diff of an updated node, one line per value: `n1: ip 10.0.1.1 -> 10.0.1.9`. */
export function updateLines({ before, after }: NodeUpdate, { values }: PlannedChange): string[] {
  const line = (label: string, old: string, now: string): string =>
    `${before.name}: ${label} ${old || "none"} -> ${now || "none"}`;
  const order = [...labels.keys()];
  const {
    fields = [],
    options,
    settings = [],
  } = Object.groupBy(values, ({ path }) =>
    path.startsWith("settings.") ? "settings" : path.startsWith("options.") ? "options" : "fields",
  );
  return [
    ...(before.name === after.name ? [] : [line("name", before.name, after.name)]),
    ...fields
      .toSorted((one, other) => order.indexOf(one.path) - order.indexOf(other.path))
      .map((field) =>
        line(labels.get(field.path) ?? field.path, fieldText(field.before), fieldText(field.after)),
      ),
    ...(options === undefined ? [] : [line("options", optionsText(before), optionsText(after))]),
    ...settings.map((setting) => {
      const label = setting.path.slice("settings.".length);
      const path = parsePath(label) ?? [];
      // The diff hides the content of files, so the settings must tell text from binary content.
      const text = (value: unknown, { settings: own }: NodeValues): string =>
        value === undefined ? "" : valueText({ path, value: fileContent(own, path) ?? value });
      return line(label, text(setting.before, before), text(setting.after, after));
    }),
  ];
}

function fileContent(
  settings: Settings | undefined,
  [section, name = "", field]: readonly string[],
): unknown {
  return section === "files" && field === "content" ? settings?.files?.[name]?.content : undefined;
}

function fieldText(value: unknown): string {
  if (Array.isArray(value)) return value.join(" ");
  return typeof value === "string" ? value : (JSON.stringify(value) ?? "");
}

function optionsText({ options = [] }: NodeValues): string {
  return options.map(optionText).join(" ");
}

/** `bonds.bond0.mode=active-backup` for each value of a layer. */
function settingTexts(settings: Settings | undefined): string[] {
  return [...ownSettings(settings)].map(([place, value]) => `${place}=${valueText(value)}`);
}

/** Formats a value. File content is never shown, because another level may mark the file as secret. */
function valueText({ path, value }: OwnSetting): string {
  if (value === null) return "null";
  if (path[0] === "bmc" && bmcSecrets.some((field) => field === path[1])) return hiddenText;
  if (path[0] === "files" && path[2] === "content") return typeof value === "string" ? "(text)" : "(binary)";
  const shape = shapeAt(path);
  return (shape === undefined ? JSON.stringify(value) : settingText(value, shape)) || "none";
}
