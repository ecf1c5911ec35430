import snmp, { type Session, type Varbind } from "net-snmp";
import { AppError, messageOf, orUndefined } from "../../base/lib/errors.ts";
import { exceedsLimit } from "../../base/lib/limits.ts";
import { unlessAborted } from "../../base/os/timers.ts";
import type { Config } from "../../state/config/config.ts";
import { readCredentials, type SnmpCredentials } from "./credentials.ts";
import { hasVlanTable, macOfRow, macTableOf } from "./mac-table.ts";
import { type MacTable, silentVlansText } from "./switch-table.ts";
import { type Column, columns, snmprecOf, type SwitchWalk, type Walk } from "./walk.ts";

// Only this file imports net-snmp, and it is loaded when a switch is first read.

type Switch = Config["switches"][string];

export type SnmpLimits = { responseMs: number; totalMs: number; rows: number };

const defaultLimits: SnmpLimits = { responseMs: 3000, totalMs: 60_000, rows: 100_000 };

/** Some switches drop a request whose response would need more than one frame. */
const rowsPerRequest = 32;

/** Returns the ports of a switch with the MAC addresses that it has learned on each. @throws AppError, which reveals no secret */
export async function readSwitch(
  target: Switch,
  signal: AbortSignal,
  limits = defaultLimits,
): Promise<MacTable> {
  const walk = await walkSwitch(target, signal, limits, false);
  try {
    return macTableOf(walk, target.portNumbers);
  } catch (error) {
    throw new AppError("environment", messageOf(error));
  }
}

/**
 * Returns what a switch responds, as snmprec files by their names: `NAME.snmprec`, and `NAME@10.snmprec` for each of its `vlans` that
 * responds. They hold MAC addresses and port names, but no secret. @throws AppError, which reveals no secret
 */
export async function recordSwitch(
  name: string,
  target: Switch,
  signal: AbortSignal,
  limits = defaultLimits,
): Promise<Map<string, string>> {
  const { main, vlans } = await walkSwitch(target, signal, limits, true);
  return new Map([
    [`${name}.snmprec`, snmprecOf(main)],
    ...[...vlans].map(([vlan, walk]) => [`${name}@${vlan}.snmprec`, snmprecOf(walk)] as const),
  ]);
}

/** Reads the given columns in turn, and adds them to the walk. */
type Reader = (walk: Walk, ...wanted: Column[]) => Promise<void>;

/** Reads the tables of a switch. Without `isComplete`, it omits those that `macTableOf` would not use. */
async function walkSwitch(
  target: Switch,
  signal: AbortSignal,
  limits: SnmpLimits,
  isComplete: boolean,
): Promise<SwitchWalk> {
  const credentials = await readCredentials(target.credentials);
  const deadline = AbortSignal.timeout(limits.totalMs);
  const ended = AbortSignal.any([signal, deadline]);
  const sessions: Session[] = [];
  const readerOf = (vlan?: number): Reader => {
    const session = openSession(target, credentials, vlan, limits);
    sessions.push(session);
    return async (walk, ...wanted) => {
      for (const column of wanted)
        walk[column] = await walkColumn(session, columns[column], limits.rows, ended);
    };
  };
  const main: Walk = {};
  const vlans = new Map<number, Walk>();
  const silentVlans: number[] = [];
  try {
    const read = readerOf();
    await read(main, "ifName", "ifDescr", "ifType", "ifPhysAddress");
    if (target.vlans === undefined) await readBridge(read, main, isComplete);
    for (const vlan of target.vlans ?? []) {
      const walk: Walk = {};
      try {
        await readBridge(readerOf(vlan), walk, isComplete);
        vlans.set(vlan, walk);
      } catch (error) {
        // The switch has accepted the credentials, so it lacks this VLAN if it ignores or rejects the first request.
        const isFirst = walk.dot1dBasePortIfIndex === undefined;
        if (!isFirst || !/^Request timed out|AuthorizationError/.test(messageOf(error))) throw error;
        silentVlans.push(vlan);
      }
    }
    if (silentVlans.length > 0 && vlans.size === 0) throw new Error(silentVlansText(silentVlans));
    // The links are read right after the addresses, with which they are compared.
    await read(main, "ifOperStatus");
    // Without these columns, only the members of aggregates are unknown.
    for (const column of ["ifStackStatus", "dot3adAggPortAttachedAggID"] as const)
      await read(main, column).catch(() => ended.throwIfAborted());
    if (isComplete) await read(main, "sysDescr");
    return { main, vlans, silentVlans };
  } catch (error) {
    throw new AppError(
      "environment",
      deadline.aborted
        ? `it is too slow: reading it ${exceedsLimit(limits.totalMs / 1000, "seconds")}`
        : reasonOf(error, credentials),
    );
  } finally {
    for (const session of sessions) session.close();
  }
}

async function readBridge(read: Reader, walk: Walk, isComplete: boolean): Promise<void> {
  await read(walk, "dot1dBasePortIfIndex", "dot1qTpFdbPort", "dot1qTpFdbStatus");
  if (!isComplete && hasVlanTable(walk)) return;
  await read(walk, "dot1dTpFdbPort", "dot1dTpFdbStatus");
  const rows = [...(walk.dot1dTpFdbPort?.keys() ?? [])];
  if (isComplete || rows.some((row) => macOfRow(row, 0) === undefined)) await read(walk, "dot1dTpFdbAddress");
}

function openSession(
  { address, port }: Switch,
  credentials: SnmpCredentials,
  vlan: number | undefined,
  limits: SnmpLimits,
): Session {
  const options = { port, timeout: limits.responseMs, retries: 1, backwardsGetNexts: true };
  // Cisco selects the table of a VLAN by a suffix of the community, or by the context.
  const session =
    "community" in credentials
      ? snmp.createSession(address, credentials.community + (vlan === undefined ? "" : `@${vlan}`), {
          ...options,
          version: snmp.Version2c,
        })
      : snmp.createV3Session(
          address,
          {
            name: credentials.user,
            level: snmp.SecurityLevel[credentials.privacyPassword === undefined ? "authNoPriv" : "authPriv"],
            authProtocol: snmp.AuthProtocols[credentials.auth],
            authKey: credentials.authPassword,
            privProtocol: snmp.PrivProtocols[credentials.privacy],
            privKey: credentials.privacyPassword,
          },
          { ...options, version: snmp.Version3, context: vlan === undefined ? "" : `vlan-${vlan}` },
        );
  // The library throws from its socket's listener if a response is malformed, which would end the head. The request times out instead.
  session.dgram
    .removeAllListeners("message")
    .on("message", (bytes: Buffer) => orUndefined(() => session.onMsg(bytes)));
  return session;
}

/** Returns the values of a column by the index of their row. Some switches do not sort their rows, so only a repeated row is an error. */
async function walkColumn(
  session: Session,
  column: string,
  mostRows: number,
  signal: AbortSignal,
): Promise<Map<string, unknown>> {
  const rows = new Map<string, unknown>();
  for (let last = column; ;) {
    const { promise, resolve, reject } = Promise.withResolvers<Varbind[]>();
    session.getBulk([last], 0, rowsPerRequest, (error, found) =>
      error ? reject(error) : resolve(found?.[0] ?? []),
    );
    promise.catch(() => undefined);
    const varbinds = await unlessAborted(promise, signal);
    signal.throwIfAborted();
    if (varbinds === undefined || varbinds.length === 0) throw new Error("it sent an empty response");
    for (const varbind of varbinds) {
      if (snmp.isVarbindError(varbind) || !varbind.oid.startsWith(`${column}.`)) return rows;
      const row = varbind.oid.slice(column.length + 1);
      if (rows.has(row)) throw new Error("it repeats the rows of a table");
      if (rows.size === mostRows) throw new Error(`one of its tables ${exceedsLimit(mostRows, "rows")}`);
      rows.set(row, varbind.value);
      last = varbind.oid;
    }
  }
}

function reasonOf(error: unknown, credentials: SnmpCredentials): string {
  const text = messageOf(error);
  // An agent ignores a request with a wrong community or a wrong key for encryption.
  if (text === "Request timed out")
    return `it does not respond; check its address, its access list and the ${"community" in credentials ? "community" : "privacy settings"}`;
  // The library's message quotes both communities.
  if (text.startsWith("Community ")) return "it responded with another community";
  if (/Digest|Unknown User|Security Level|Decryption|AuthorizationError/i.test(text))
    return `it rejects the credentials (${/^[A-Za-z ]*[A-Za-z]/.exec(text)?.[0]})`;
  return text.replaceAll(/[^ -~]/g, "?").slice(0, 240);
}
