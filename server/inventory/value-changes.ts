import { optionNameAndText } from "../dhcp/option-text.ts";
import type { ValueChange } from "../model/plan-answers.ts";

import { clientIdText, relayPortText } from "../model/machine-identity.ts";
import type { DhcpOption, Group } from "../model/node.ts";
import { pathText, shapeAt } from "../model/settings/path.ts";
import type { Settings } from "../model/settings/settings.ts";
import type { NodeValues } from "../store/node-store.ts";

/** Values by their places, as a cluster file has them: `ip`, `options.ntp-servers`, `settings.bonds.bond0.mode`. */
export type Values = ReadonlyMap<string, unknown>;

type Shared = Pick<Group, "image" | "loader" | "kernelArguments" | "options" | "settings">;

export function nodeValues(node: NodeValues, secret: ReadonlySet<string>): Values {
  const { name, ip, macs, uuid, clientIds = [], relayPort, groups } = node;
  return valuesOf(
    [
      ["name", name],
      ["ip", ip],
      ["macs", listed(macs)],
      ["uuid", uuid],
      ["clientIds", listed(clientIds.map(clientIdText))],
      ["relayPort", relayPort === undefined ? undefined : relayPortText(relayPort)],
      ["groups", listed(groups)],
    ],
    node,
    secret,
  );
}

export function groupValues(group: Group, secret: ReadonlySet<string>): Values {
  return valuesOf([["groups", listed(group.groups ?? [])]], group, secret);
}

function valuesOf(
  own: readonly (readonly [string, unknown])[],
  shared: Shared,
  secret: ReadonlySet<string>,
): Values {
  const { image, loader, kernelArguments, options = [], settings } = shared;
  const values = [
    ...own,
    ["image", image] as const,
    ["loader", loader] as const,
    ["kernelArguments", listed(kernelArguments)] as const,
    ...options.map(optionValue),
    ...(settings === undefined ? [] : settingValues(settings, secret)),
  ];
  return new Map(values.filter(([, value]) => value !== undefined));
}

function listed<T>(items: readonly T[]): readonly T[] | undefined {
  return items.length === 0 ? undefined : items;
}

function optionValue(option: DhcpOption): readonly [string, unknown] {
  const { name, value } = optionNameAndText(option);
  return [`options.${name}`, value];
}

/** What stands for the text of a secret file. */
const hiddenText = "(secret)";

/** Texts of secret files are compared, and never shown. */
class HiddenValue {
  readonly #text: string;

  constructor(text: string) {
    this.#text = text;
  }

  isSame(other: unknown): boolean {
    return other instanceof HiddenValue && other.#text === this.#text;
  }
}

/** Every value of settings by its place. Nodes that have the very same settings have the very same values. */
export function settingValues(
  settings: object,
  secret: ReadonlySet<string>,
): readonly (readonly [string, unknown])[] {
  const ofSecret = kept.get(secret) ?? new WeakMap<object, readonly (readonly [string, unknown])[]>();
  kept.set(secret, ofSecret);
  let values = ofSecret.get(settings);
  if (values === undefined) {
    values = [...leaves(settings, [])].map(([path, value]) => {
      const shown = isSecretText(path, secret) ? new HiddenValue(String(value)) : value;
      return [`settings.${pathText(path)}`, shown] as const;
    });
    ofSecret.set(settings, values);
  }
  return values;
}

const kept = new WeakMap<ReadonlySet<string>, WeakMap<object, readonly (readonly [string, unknown])[]>>();

function* leaves(value: unknown, path: readonly string[]): Generator<readonly [readonly string[], unknown]> {
  const kind = path.length === 0 ? "fields" : shapeAt(path)?.kind;
  const isTree = (kind === "fields" || kind === "named") && typeof value === "object" && value !== null;
  if (!isTree) {
    yield [path, value];
    return;
  }
  const entries = Object.entries(value);
  // A thing of which nothing is said is there all the same: `interfaces: {eth0: {}}`.
  if (entries.length === 0 && path.length === 2) yield [path, {}];
  for (const [key, inside] of entries) if (inside !== undefined) yield* leaves(inside, [...path, key]);
}

function isSecretText([section, name = "", field]: readonly string[], secret: ReadonlySet<string>): boolean {
  return section === "files" && field === "content" && secret.has(name);
}

/** What is another, by place; nothing of it shows a secret. */
export function valueChanges(before: Values, after: Values): ValueChange[] {
  const paths = new Set([...before.keys(), ...after.keys()]);
  return [...paths].flatMap((path) => {
    const [old, now] = [before.get(path), after.get(path)];
    if (isSameValue(old, now)) return [];
    return [
      {
        path,
        ...(old === undefined ? {} : { before: shown(old) }),
        ...(now === undefined ? {} : { after: shown(now) }),
      },
    ];
  });
}

function shown(value: unknown): unknown {
  return value instanceof HiddenValue ? hiddenText : value;
}

function isSameValue(one: unknown, other: unknown): boolean {
  if (one === other) return true;
  if (one instanceof HiddenValue) return one.isSame(other);
  return (
    typeof one === "object" && typeof other === "object" && JSON.stringify(one) === JSON.stringify(other)
  );
}

/** For those that are to be compared and not shown. */
export function isSameSettings(one: Settings | undefined, other: Settings | undefined): boolean {
  const none = new Set<string>();
  const [left, right] = [one, other].map(
    (settings) => new Map(settings === undefined ? [] : settingValues(settings, none)),
  );
  return one === other || valueChanges(left ?? new Map(), right ?? new Map()).length === 0;
}
