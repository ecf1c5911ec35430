/** The columns that the head reads, in the order of their OIDs. They belong to IEEE8023-LAG-MIB and to RFCs 3418, 2863, 4188 and 4363. */
export const columns = {
  dot3adAggPortAttachedAggID: "1.2.840.10006.300.43.1.2.1.1.13",
  sysDescr: "1.3.6.1.2.1.1.1",
  ifDescr: "1.3.6.1.2.1.2.2.1.2",
  ifType: "1.3.6.1.2.1.2.2.1.3",
  ifPhysAddress: "1.3.6.1.2.1.2.2.1.6",
  ifOperStatus: "1.3.6.1.2.1.2.2.1.8",
  dot1dBasePortIfIndex: "1.3.6.1.2.1.17.1.4.1.2",
  dot1dTpFdbAddress: "1.3.6.1.2.1.17.4.3.1.1",
  dot1dTpFdbPort: "1.3.6.1.2.1.17.4.3.1.2",
  dot1dTpFdbStatus: "1.3.6.1.2.1.17.4.3.1.3",
  dot1qTpFdbPort: "1.3.6.1.2.1.17.7.1.2.2.1.2",
  dot1qTpFdbStatus: "1.3.6.1.2.1.17.7.1.2.2.1.3",
  ifName: "1.3.6.1.2.1.31.1.1.1.1",
  ifStackStatus: "1.3.6.1.2.1.31.1.2.1.3",
} as const;

export type Column = keyof typeof columns;

/** The values that a switch has sent, by column and by the index of their row. A value is a number or a Buffer. */
export type Walk = Partial<Record<Column, ReadonlyMap<string, unknown>>>;

/** The responses of a switch. `vlans` has the tables that it keeps for each VLAN, and `silentVlans` those for which it did not respond. */
export type SwitchWalk = { main: Walk; vlans: ReadonlyMap<number, Walk>; silentVlans: readonly number[] };

/** Formats a walk as lines of `OID|type|value`, the snmprec format that snmpsim replays. */
export function snmprecOf(walk: Walk): string {
  const lines = Object.entries(columns).flatMap(([column, oid]) =>
    [...(walk[column as Column] ?? [])].flatMap(([row, value]) => {
      if (typeof value === "number") return `${oid}.${row}|2|${value}\n`;
      if (!Buffer.isBuffer(value)) return [];
      const text = value.toString("latin1");
      return `${oid}.${row}|${/^[!-~](?:[ -~]*[!-~])?$/.test(text) ? `4|${text}` : `4x|${value.toString("hex")}`}\n`;
    }),
  );
  return lines.join("");
}
