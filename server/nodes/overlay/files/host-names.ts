import type { EffectiveSettings } from "../../../state/model/settings/settings.ts";
import type { OverlayFile } from "./overlay-file.ts";

/** Nodes with the same names share one content, which lists every node and is then hashed only once. */
const extended = new WeakMap<Uint8Array, WeakMap<object, Uint8Array>>();

/** Appends the names of the setting `hosts` to /etc/hosts, and returns any other file as it is. */
export function withHostNames(file: OverlayFile, { hosts }: EffectiveSettings): OverlayFile {
  if (hosts === undefined || file.path !== "/etc/hosts" || file.link !== undefined) return file;
  const content = extended.getOrInsert(file.content, new WeakMap()).getOrInsertComputed(hosts, () => {
    const lines = Object.entries(hosts).map(([name, address]) => `${address} ${name}\n`);
    return Buffer.concat([file.content, Buffer.from(`\n${lines.join("")}`)]);
  });
  return { ...file, content };
}
