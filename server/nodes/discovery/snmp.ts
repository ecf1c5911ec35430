import snmp, { type Session, type Varbind } from "net-snmp";
import { AppError, messageOf, orUndefined } from "../../base/lib/errors.ts";
import { exceedsLimit } from "../../base/lib/limits.ts";
import { type Mac, parseMac } from "../../base/lib/mac.ts";
import { unlessAborted } from "../../base/os/timers.ts";
import type { Config } from "../../state/config/config.ts";
import { readCredentials, type SnmpCredentials } from "./credentials.ts";
import type { SwitchPort } from "./switch-table.ts";

// Only this file imports net-snmp, and it is loaded when a switch is first read.

type Switch = Config["switches"][string];

/** The columns of IF-MIB (RFC 2863), BRIDGE-MIB (RFC 4188) and Q-BRIDGE-MIB (RFC 4363). */
const columns = {
  ifDescr: "1.3.6.1.2.1.2.2.1.2",
  ifName: "1.3.6.1.2.1.31.1.1.1.1",
  dot1dBasePortIfIndex: "1.3.6.1.2.1.17.1.4.1.2",
  dot1dTpFdbPort: "1.3.6.1.2.1.17.4.3.1.2",
  dot1qTpFdbPort: "1.3.6.1.2.1.17.7.1.2.2.1.2",
} as const;

export type SnmpLimits = { responseMs: number; totalMs: number; rows: number };

const defaultLimits: SnmpLimits = { responseMs: 3000, totalMs: 30_000, rows: 100_000 };

/** Some switches drop a request whose response would need more than one frame. */
const rowsPerRequest = 32;

/** Returns the ports of a switch with the MAC addresses that it has learned on each. @throws AppError, which reveals no secret */
export async function readSwitch(
  target: Switch,
  signal: AbortSignal,
  limits = defaultLimits,
): Promise<SwitchPort[]> {
  const credentials = await readCredentials(target.credentials);
  const deadline = AbortSignal.timeout(limits.totalMs);
  const ended = AbortSignal.any([signal, deadline]);
  const sessions = [undefined, ...(target.vlans ?? [])].map((vlan) =>
    openSession(target, credentials, vlan, limits),
  );
  const walk = (session: Session | undefined, column: keyof typeof columns): Promise<Map<string, unknown>> =>
    walkColumn(session as Session, columns[column], limits.rows, ended);
  let currentVlan: number | undefined;
  try {
    const [names, descriptions] = [await walk(sessions[0], "ifName"), await walk(sessions[0], "ifDescr")];
    const ports = new Map<string, SwitchPort & { macs: Set<Mac> }>();
    const portOf = (index: string): SwitchPort & { macs: Set<Mac> } => {
      const [name = index, ...aliases] = [names, descriptions]
        .map((each) => printable(each.get(index)))
        .filter(Boolean);
      const port = ports.get(index) ?? { name, aliases, macs: new Set() };
      ports.set(index, port);
      return port;
    };
    for (const [position, session] of (sessions.length === 1 ? sessions : sessions.slice(1)).entries()) {
      currentVlan = target.vlans?.[position];
      const indexes = await walk(session, "dot1dBasePortIfIndex");
      // Some switches number their bridge ports like their interfaces, and omit the mapping. On others, a guess would be another port.
      const isNumberedAlike = [...indexes].every(([port, index]) => index === Number(port));
      for (const index of indexes.values()) portOf(String(index));
      const byVlan = await walk(session, "dot1qTpFdbPort");
      for (const [row, port] of byVlan.size > 0 ? byVlan : await walk(session, "dot1dTpFdbPort")) {
        const mac = parseMac(Buffer.from(row.split(".").slice(-6).map(Number)).toString("hex"));
        // Port 0 is the switch itself.
        if (mac === undefined || typeof port !== "number" || port === 0) continue;
        const index = isNumberedAlike ? port : indexes.get(String(port));
        if (typeof index === "number") portOf(String(index)).macs.add(mac);
      }
    }
    if (ports.size === 0) throw new Error("it shows no MAC table; allow access to BRIDGE-MIB, or set vlans");
    return [...ports.values()];
  } catch (error) {
    throw new AppError(
      "environment",
      deadline.aborted
        ? `it is too slow: reading it ${exceedsLimit(limits.totalMs / 1000, "seconds")}`
        : reasonOf(error, credentials, currentVlan),
    );
  } finally {
    for (const session of sessions) session.close();
  }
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

function printable(value: unknown): string {
  const text = Buffer.isBuffer(value) ? value.toString("latin1", 0, 64) : "";
  return text
    .replace(/\0+$/, "")
    .trim()
    .replaceAll(/[^ -~]/g, "?");
}

function reasonOf(error: unknown, credentials: SnmpCredentials, vlan: number | undefined): string {
  const text = messageOf(error);
  // The switch has accepted the credentials before the first VLAN is read.
  if (vlan !== undefined && /^Request timed out|AuthorizationError/.test(text))
    return `it does not respond for VLAN ${vlan}; check that this VLAN exists${"community" in credentials ? "" : `, and that the user may read the context vlan-${vlan}`}`;
  // An agent ignores a request with a wrong community or a wrong key for encryption.
  if (text === "Request timed out")
    return `it does not respond; check its address, its access list and the ${"community" in credentials ? "community" : "privacy settings"}`;
  // The library's message quotes both communities.
  if (text.startsWith("Community ")) return "it responded with another community";
  if (/Digest|Unknown User|Security Level|Decryption|AuthorizationError/i.test(text))
    return `it rejects the credentials (${/^[A-Za-z ]*[A-Za-z]/.exec(text)?.[0]})`;
  return text.replaceAll(/[^ -~]/g, "?").slice(0, 200);
}
