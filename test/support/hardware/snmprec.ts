import { type Column, columns, type SwitchWalk, type Walk } from "../../../server/nodes/discovery/walk.ts";

/** Parses one snmprec file. It ignores the columns that the head does not read. */
function walkOf(text: string): Walk {
  const walk: Partial<Record<Column, Map<string, unknown>>> = {};
  const known = Object.entries(columns) as [Column, string][];
  for (const [, oid, type, value] of text.matchAll(/^([\d.]+)\|(\w+)\|(.*)$/gm)) {
    const [column, prefix] = known.find(([, each]) => oid.startsWith(`${each}.`)) ?? [];
    if (column === undefined) continue;
    const parsed = /^4x?$/.test(type) ? Buffer.from(value, type === "4x" ? "hex" : "latin1") : Number(value);
    (walk[column] ??= new Map()).set(oid.slice(prefix.length + 1), parsed);
  }
  return walk;
}

/** Turns the files that `recordSwitch` returns, by their names, back into the responses of the switch. Pass the result to `macTableOf`. */
export function replaySwitch(files: Iterable<readonly [string, string]>): SwitchWalk {
  let main: Walk = {};
  const vlans = new Map<number, Walk>();
  for (const [name, text] of files) {
    const vlan = /@(\d+)\.snmprec$/.exec(name)?.[1];
    if (vlan === undefined) main = walkOf(text);
    else vlans.set(Number(vlan), walkOf(text));
  }
  return { main, vlans, silentVlans: [] };
}
