import { isDeepStrictEqual } from "node:util";
import { optionText } from "../dhcp/option-text.ts";
import { clientIdText, relayPortText } from "../model/machine-identity.ts";
import type { ClusterNode, Group } from "../model/node.ts";
import { type OwnSetting, ownSettings } from "../model/settings/own.ts";
import { shapeAt } from "../model/settings/path.ts";
import { settingText } from "../model/settings/text.ts";
import type { Settings } from "../model/settings/settings.ts";
import { identifiersOf } from "./identity-values.ts";
import type { NodeValues } from "../store/node-store.ts";

/** What a change says of a node that comes or goes. */
export function nodeText(node: NodeValues): string {
  const identifiers = identifiersOf(node).map(({ kind, value }) => `${kind} ${value}`);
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

/** A line for each value of a node that is another. */
export function differences(before: ClusterNode, after: ClusterNode): string[] {
  const shown = (node: ClusterNode): ReadonlyMap<string, string> => {
    const values = {
      name: node.name,
      ip: node.ip,
      mac: node.macs.join(" "),
      uuid: node.uuid,
      "client identifier": (node.clientIds ?? []).map(clientIdText).join(" "),
      "relay port": node.relayPort === undefined ? "" : relayPortText(node.relayPort),
      group: node.groups.join(" "),
      image: node.image,
      loader: node.loader,
      "kernel arguments": node.kernelArguments.join(" "),
      options: (node.options ?? []).map(optionText).join(" "),
    };
    return new Map(Object.entries(values).map(([key, value]) => [key, value ?? ""]));
  };
  return [
    ...mapDifferences(shown(before), shown(after)),
    ...settingDifferences(before.settings, after.settings),
  ].map((line) => `${before.name}: ${line}`);
}

/** `bonds.bond0.mode active-backup -> 802.3ad` for each value that is another. */
export function settingDifferences(before: Settings | undefined, after: Settings | undefined): string[] {
  if (before === after) return [];
  const [old, now] = [ownSettings(before), ownSettings(after)];
  return [...new Set([...old.keys(), ...now.keys()])].flatMap((place) => {
    const [one, other] = [old.get(place), now.get(place)];
    if (isDeepStrictEqual(one?.value, other?.value)) return [];
    return [
      `${place} ${one === undefined ? "none" : valueText(one)} -> ${other === undefined ? "none" : valueText(other)}`,
    ];
  });
}

/** `bonds.bond0.mode=active-backup` for each value of a layer. */
export function settingTexts(settings: Settings | undefined): string[] {
  return [...ownSettings(settings)].map(([place, value]) => `${place}=${valueText(value)}`);
}

/** What is in files is told of none: whether it is a secret may be said elsewhere. */
function valueText({ path, value }: OwnSetting): string {
  if (value === null) return "null";
  if (path[0] === "files" && path[2] === "content") return "(text)";
  const shape = shapeAt(path);
  return (shape === undefined ? JSON.stringify(value) : settingText(value, shape)) || "none";
}

function mapDifferences(old: ReadonlyMap<string, string>, now: ReadonlyMap<string, string>): string[] {
  return [...now].flatMap(([key, value]) =>
    old.get(key) === value ? [] : [`${key} ${old.get(key) || "none"} -> ${value || "none"}`],
  );
}
