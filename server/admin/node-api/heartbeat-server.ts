import { randomBytes } from "node:crypto";
import {
  claimedNodeId,
  decodeDatagram,
  encodeDatagram,
  type HeartbeatOutcome,
} from "../../../common/heartbeat.ts";
import { parseKernelRecord } from "../../../common/kernel-messages.ts";
import { maxSealedDeltaBytes, sealDelta } from "../../../common/sealed-delta.ts";
import type { Clock } from "../../base/lib/clock.ts";
import type { Registry } from "../../nodes/trust/registry.ts";
import type { Credentials } from "../../netboot/boot/credentials.ts";
import { messageOf } from "../../base/lib/errors.ts";
import { ipv4FromNumber } from "../../base/lib/ipv4.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { heartbeatSchema } from "../../state/model/node-reports.ts";
import { type DatagramPort, openDatagramPort } from "../../base/net/datagram-port.ts";
import type { DeviceAddress } from "../../base/net/device-socket.ts";
import type { RefusalLog } from "../../netboot/tracker/refusal-log.ts";
import { firstReportRate, type NodeReportUseCases } from "../use-cases/node-reports.ts";

export type HeartbeatServerDeps = {
  directory: Pick<Directory, "byId" | "nodes">;
  credentials: Pick<Credentials, "digestOf">;
  nodeReports: Pick<NodeReportUseCases, "heartbeat" | "kernelMessage">;
  refusals: Pick<RefusalLog, "warn">;
  registry: Pick<Registry, "memberList">;
  clock: Clock;
};

/** A node's current boot: the digest of its credential, which is the key, and the sequence number of its last heartbeat. */
type Sender = { key: string; sequence: number };

/** Waking up costs more than handling a heartbeat, so the server collects them for this long. */
const restMs = 50;

/**
 * A turn of a busy head's event loop can take most of a second, in which 10,000 nodes send 5,000 heartbeats. Those that stay unread make
 * their agents send reports, which slows the head further, until it counts running nodes as lost.
 */
const batchesPerTurn = 80;

/** Receives the agents' heartbeats on UDP (common/heartbeat.ts), and on the same port the netconsole output of crashing kernels. */
export class HeartbeatServer {
  readonly #deps: HeartbeatServerDeps;
  readonly #run = randomBytes(8).toString("hex");
  readonly #senders = new Map<number, Sender>();
  readonly #counters = { "heartbeats.accepted": 0, "heartbeats.rejected": 0 };
  #ports: DatagramPort[] = [];

  constructor(deps: HeartbeatServerDeps) {
    this.#deps = deps;
  }

  /** Opens the IPv4 ports. If one is taken, the head works without heartbeats, and agents send reports instead. */
  async start(places: readonly DeviceAddress[]): Promise<void> {
    try {
      for (const place of places) {
        const onDatagram = (bytes: Buffer, address: number, from: number): void => {
          this.receive(bytes, ipv4FromNumber(address)).then(
            (reply) => reply && port.send(reply, address, from),
            (error: unknown) => this.#warn(error, "could not process a heartbeat"),
          );
        };
        const port = await openDatagramPort(place, { onDatagram }, { restMs, batchesPerTurn });
        this.#ports.push(port);
      }
    } catch (error) {
      this.stop();
      this.#warn(
        error,
        "cannot open the UDP port for heartbeats; agents will send full reports, and netconsole will not work",
      );
    }
  }

  stop(): void {
    for (const port of this.#ports) port.close();
    this.#ports = [];
  }

  /** Returns the value of the header that invites a node to send heartbeats, or undefined if the server is not listening. */
  offerFor(nodeId: number): string | undefined {
    if (this.#ports.length === 0) return undefined;
    const spreadSeconds = Math.floor(this.#deps.directory.nodes().length / firstReportRate.perSecond);
    return `${nodeId} ${this.#run} ${spreadSeconds}`;
  }

  counters(): Readonly<Record<string, number>> {
    return { ...this.#counters };
  }

  /** Processes one datagram and returns the reply, if it gets one. `bytes` may be overwritten as soon as the call returns. */
  async receive(bytes: Buffer, address: string): Promise<Buffer | undefined> {
    const { directory, nodeReports } = this.#deps;
    // A netconsole record begins with a digit, and a heartbeat with a control character.
    const message = (bytes[0] ?? 0) >= 0x30 ? parseKernelRecord(bytes.toString("latin1")) : undefined;
    if (message !== undefined) {
      nodeReports.kernelMessage(address, message);
      return undefined;
    }
    const node = directory.byId(claimedNodeId(bytes) ?? -1);
    const sender = node && this.#senderOf(node);
    if (node === undefined || sender === undefined) return this.#reject();
    const { key } = sender;
    const { data: heartbeat } = heartbeatSchema.safeParse(decodeDatagram("heartbeat", bytes, key));
    if (heartbeat === undefined || heartbeat.sequence <= sender.sequence) return this.#reject();
    const { run, sequence } = heartbeat;
    let outcome: HeartbeatOutcome = { next: "wait" };
    if (run === this.#run) {
      sender.sequence = sequence;
      this.#counters["heartbeats.accepted"] += 1;
      outcome = await nodeReports.heartbeat(node, heartbeat, address);
    }
    const known = heartbeat.membersBase;
    const isBehind = outcome.next === "current" && known !== undefined && known !== outcome.membersVersion;
    const membersDelta = isBehind ? await this.#membersDelta(known, key) : undefined;
    return encodeDatagram("reply", node.id, { run: this.#run, sequence, ...outcome, membersDelta }, key);
  }

  /** A delta in the reply saves the node a request, whose TLS handshake would cost far more than the delta. */
  async #membersDelta(version: string, key: string): Promise<string | undefined> {
    const { registry, clock } = this.#deps;
    const delta = await registry.memberList.deltaFrom(version, clock.nowMs());
    return delta !== undefined && delta.length <= maxSealedDeltaBytes ? sealDelta(delta, key) : undefined;
  }

  #senderOf(node: ClusterNode): Sender | undefined {
    const key = this.#deps.credentials.digestOf(node);
    if (key === undefined) return undefined;
    if (this.#senders.get(node.id)?.key !== key) this.#senders.set(node.id, { key, sequence: -1 });
    return this.#senders.get(node.id);
  }

  /** A rejected datagram is only counted. A real agent follows it with a report, whose refusal is recorded. */
  #reject(): undefined {
    this.#counters["heartbeats.rejected"] += 1;
    return undefined;
  }

  #warn(error: unknown, message: string): void {
    this.#deps.refusals.warn({ error: messageOf(error) }, message);
  }
}
