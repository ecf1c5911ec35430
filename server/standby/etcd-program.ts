import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { Agent, get } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { listOrEmpty } from "../base/os/files.ts";
import { requireProgram, run } from "../base/os/processes.ts";
import type { Program } from "../base/os/program.ts";
import { readMemberTls } from "./certificates.ts";
import { clientUrl, memberFiles, type Membership, ownEntry, peerUrl, readMembership } from "./membership.ts";

/** Above this size of its database, etcd raises the alarm NOSPACE and refuses writes. */
export const etcdQuotaBytes = 2 * 1024 ** 3;

/** Version 3.4 runs on arm64 only with this variable. */
const environment: Record<string, string> =
  process.arch === "arm64" ? { ETCD_UNSUPPORTED_ARCH: "arm64" } : {};

/** Returns the major and minor version of the installed etcd, such as `3.5`. @throws AppError if there is none */
export async function etcdVersion(searchPath: string): Promise<string> {
  const variables = Object.entries(environment).map(([name, value]) => `${name}=${value}`);
  const output = await run([
    "env",
    ...variables,
    requireProgram("etcd", "etcd-server", searchPath),
    "--version",
  ]);
  return /^etcd Version: (\d+\.\d+)/m.exec(output)?.[1] ?? "unknown";
}

/** Declares a member's etcd. The member must have a seat. A change of the other members needs no restart. */
export function etcdProgram(stateDirectory: string, searchPath: string): Program<Membership> {
  let self: Membership["self"];
  let agent: Agent | undefined;
  return {
    name: "etcd",
    command: (membership) => {
      self = membership.self;
      // A restart gets the membership of the first start, when the member had no data yet.
      checkData(stateDirectory, readMembership(stateDirectory) ?? membership);
      return {
        file: requireProgram("etcd", "etcd-server", searchPath),
        args: Object.entries(etcdFlags(stateDirectory, membership)).map(
          ([flag, value]) => `--${flag}=${value}`,
        ),
        // etcd exits if a variable such as ETCD_NAME repeats a flag.
        extendEnv: false,
        env: environment,
      };
    },
    // The client port responds only after etcd has found a majority, and a restart does not help with that.
    checkHealth: () =>
      checkPeerPort(self, (agent ??= new Agent({ ...readMemberTls(stateDirectory), keepAlive: true })), 5000),
    explainExit,
    limits: { startMs: 120_000, hangMs: 30_000, stopMs: 3000 },
  };
}

/** Rejects unless a member's etcd responds on the port that the other members use. */
export async function checkPeerPort(
  member: Membership["self"],
  agent: Agent,
  timeoutMs: number,
): Promise<void> {
  const options = { agent, signal: AbortSignal.timeout(timeoutMs) };
  const [response] = await once(get(`${peerUrl(member)}/version`, options), "response");
  await text(response as IncomingMessage);
}

/** etcd would start without its data, and could then vote against what it has promised before. */
function checkData(stateDirectory: string, membership: Membership): void {
  const seat = ownEntry(membership)?.seat;
  if (seat?.votes !== true || membership.roster.revision === 0) return;
  const directory = memberFiles(stateDirectory).etcdData(seat.id);
  if (listOrEmpty(join(directory, "member/wal")).length === 0)
    throw new Error(`etcd's data in ${directory} is missing`);
}

function etcdFlags(
  stateDirectory: string,
  membership: Membership,
): Record<string, string | number | boolean> {
  const { cluster, self, roster } = membership;
  const seat = ownEntry(membership)?.seat;
  if (seat === undefined) throw new Error(`${self.name} is not a member of etcd`);
  const files = memberFiles(stateDirectory);
  const peers = roster.members.filter(({ name }) => seat.peers.includes(name));
  // etcd elects after one to two of these timeouts, and that must be over before the active head gives up.
  const electionMs = Math.round(roster.takeoverMs / 4);
  const tls = { "cert-file": files.certificate, "key-file": files.key, "trusted-ca-file": files.authority };
  return {
    name: self.name,
    "data-dir": files.etcdData(seat.id),
    "listen-client-urls": clientUrl(self),
    "advertise-client-urls": clientUrl(self),
    "listen-peer-urls": peerUrl(self),
    "initial-advertise-peer-urls": peerUrl(self),
    "initial-cluster": peers.map((peer) => `${peer.name}=${peerUrl(peer)}`).join(","),
    "initial-cluster-state": roster.revision === 0 ? "new" : "existing",
    "initial-cluster-token": `${cluster}-${roster.generation}`,
    ...tls,
    ...Object.fromEntries(Object.entries(tls).map(([flag, file]) => [`peer-${flag}`, file])),
    "client-cert-auth": true,
    "peer-client-cert-auth": true,
    // A connection may come from the moving address or from another interface, which the certificate does not name.
    "experimental-peer-skip-client-san-verification": true,
    // A member that returns from a partition must not force an election.
    "pre-vote": true,
    "election-timeout": electionMs,
    // This is the longest interval that etcd allows. Its heartbeats are most of what an idle member does.
    "heartbeat-interval": Math.floor(electionMs / 5),
    // This check would keep the cluster at two votes for 5 s longer. seats.ts orders the changes safely.
    "strict-reconfig-check": false,
    "quota-backend-bytes": etcdQuotaBytes,
    "auto-compaction-mode": "revision",
    "auto-compaction-retention": 1000,
    // etcd keeps this many entries of up to 256 KiB in its log files, and 5,000 more in memory.
    "snapshot-count": 500,
    logger: "zap",
    "log-level": "warn",
  };
}

/** Returns the message of the log line that explains why etcd has exited. */
function explainExit(output: string): string | undefined {
  const lines = output.trim().split("\n");
  const isReason = /^panic: |^\{"level":"(?:fatal|panic)"|permanently removed/;
  const line = lines.findLast((each) => isReason.test(each)) ?? lines.at(-1) ?? "";
  const fields = [...line.matchAll(/"(?:msg|error)":"((?:[^"\\]|\\.)*)"/g)].map(([, value]) => value);
  return fields.length === 0 ? line || undefined : fields.join(": ");
}
