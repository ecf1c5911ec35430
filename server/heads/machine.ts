import { rmSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import type { Config } from "../config/config.ts";
import { messageOf } from "../lib/errors.ts";
import type { Log } from "../lib/log.ts";
import { freeBytes, listOrEmpty } from "../os/files.ts";
import { run } from "../os/processes.ts";
import { Supervisor } from "../os/supervisor.ts";
import { pause, unlessAborted } from "../os/timers.ts";
import { provisionVersion } from "../paths.ts";
import { readMemberTls } from "./certificates.ts";
import { Channel } from "./channel.ts";
import { EtcdClient } from "./etcd-client.ts";
import { etcdProgram } from "./etcd-program.ts";
import { type EtcdHealth, maintainEtcd } from "./maintenance.ts";
import {
  etcdEndpoints,
  isNewer,
  memberFiles,
  type Membership,
  ownEntry,
  type Roster,
  rosterSchema,
  writeMembership,
} from "./membership.ts";

/** A member's report about its machine. */
export type MachineReport = {
  version: string;
  nowMs: number;
  freeBytes: number | undefined;
  /** Absent if the member has no seat, or has not checked its etcd yet. */
  etcd: EtcdHealth | undefined;
  /** The names of the members that this one cannot reach. */
  unreachable: string[];
};

/** A report, and by how much the member's clock is ahead. */
export type Observation = MachineReport & { clockOffsetMs: number };

export type MachineOptions = {
  stateDirectory: string;
  membership: Membership;
  /** A head adds its own address to this interface if it is missing. */
  network?: Pick<Config, "interface" | "subnet">;
  searchPath: string;
  log: Log;
  /** Called once when this machine learns that it has been removed. */
  onRemoved: () => void;
};

const pollMs = 1000;
const pollTimeoutMs = 2000;
const maintenanceMs = 2000;

/** Runs the parts that every member has: the channel, etcd and its maintenance, and the exchange of rosters and reports. */
export class MemberMachine {
  readonly channel: Channel;
  readonly etcd: EtcdClient;
  readonly #options: MachineOptions;
  readonly #supervisor: Supervisor<Membership>;
  readonly #observations = new Map<string, Observation>();
  readonly #stopping = new AbortController();
  #membership: Membership;
  #seatId: string | undefined;
  #health: EtcdHealth | undefined;
  #loops: Promise<unknown> | undefined;

  constructor(options: MachineOptions) {
    const { stateDirectory, membership, searchPath, log } = options;
    const tls = readMemberTls(stateDirectory);
    this.#options = options;
    this.#membership = membership;
    this.#supervisor = new Supervisor(etcdProgram(stateDirectory, searchPath), log);
    const endpoints = (): string[] => etcdEndpoints(this.#membership);
    this.etcd = new EtcdClient({ endpoints, tls, timeoutMs: membership.roster.takeoverMs });
    this.channel = new Channel(tls, this.membership, log);
    this.channel.certified.get("/member", (_request, response) => {
      response.json({ roster: this.#membership.roster, report: this.#report() });
    });
  }

  /** Returns the current membership. */
  readonly membership = (): Membership => this.#membership;

  /** Returns a member's latest report, or undefined if it did not respond to the latest request. */
  observe(id: string): Observation | undefined {
    return id === this.#membership.self.id
      ? { ...this.#report(), clockOffsetMs: 0 }
      : this.#observations.get(id);
  }

  async start(): Promise<void> {
    await this.#addOwnAddress();
    await this.channel.start();
    // Two members that were left behind by `force` would form a majority, so they ask before they start etcd.
    await this.poll();
    this.#loops = Promise.all([
      this.#repeat(pollMs, async () => {
        await this.#followSeat();
        await this.#addOwnAddress();
        await this.poll();
      }),
      this.#repeat(maintenanceMs, () => this.#maintain()),
    ]);
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#loops;
    await this.channel.stop();
    await this.#supervisor.stop();
    this.etcd.close();
  }

  /** Takes a roster if it is newer than this machine's. */
  adopt(roster: Roster): void {
    const { stateDirectory, log, onRemoved } = this.#options;
    if (!isNewer(roster, this.#membership.roster) || ownEntry(this.#membership) === undefined) return;
    this.#membership = { ...this.#membership, roster };
    try {
      writeMembership(stateDirectory, this.#membership);
    } catch (error) {
      // A full disk must not keep a removed member running. The next start gets the roster again.
      log.error({ error: messageOf(error) }, "cannot save the list of members");
    }
    if (ownEntry(this.#membership) === undefined) onRemoved();
  }

  /** Asks the other members for their reports, and the heads for their rosters. */
  async poll(): Promise<void> {
    const { self, roster } = this.#membership;
    const others = roster.members.filter(({ id }) => id !== self.id);
    await Promise.all(
      others.map(async (peer) => {
        const response = await this.channel
          .call<{ roster: unknown; report: MachineReport }>(peer, "/member", undefined, pollTimeoutMs)
          .catch(() => undefined);
        if (response === undefined) return void this.#observations.delete(peer.id);
        const { report } = response;
        this.#observations.set(peer.id, { ...report, clockOffsetMs: report.nowMs - Date.now() });
        const theirs = rosterSchema.safeParse(response.roster).data;
        if (peer.role === "head" && theirs !== undefined && !this.#stopping.signal.aborted)
          this.adopt(theirs);
      }),
    );
  }

  #report(): MachineReport {
    const { self, roster } = this.#membership;
    const { state, message } = this.#supervisor.status();
    const failure =
      state === "running" || message === undefined ? undefined : { problem: message, hasFailed: true };
    return {
      version: provisionVersion,
      nowMs: Date.now(),
      freeBytes: freeBytes(this.#options.stateDirectory),
      etcd: this.#seatId === undefined ? undefined : (failure ?? this.#health),
      unreachable: roster.members
        .filter(({ id }) => id !== self.id && !this.#observations.has(id))
        .map(({ name }) => name),
    };
  }

  /** Runs etcd while this member has a seat, and deletes the data of earlier seats. */
  async #followSeat(): Promise<void> {
    const seatId = ownEntry(this.#membership)?.seat?.id;
    if (seatId === this.#seatId) return;
    await this.#supervisor.stop();
    if (this.#stopping.signal.aborted) return;
    this.#seatId = seatId;
    this.#health = undefined;
    // The supervisor logs and reports a failure, and keeps trying.
    if (seatId !== undefined) void this.#supervisor.apply(this.#membership).catch(() => undefined);
    removeEtcdData(this.#options.stateDirectory, seatId);
  }

  async #maintain(): Promise<void> {
    if (ownEntry(this.#membership)?.seat?.votes !== true) return;
    this.#health = await maintainEtcd(this.etcd, this.#membership, this.#options.log);
  }

  /** The first head's network configuration has only the moving address until the administrator changes it. */
  async #addOwnAddress(): Promise<void> {
    const { network } = this.#options;
    const { address } = this.#membership.self;
    if (
      network === undefined ||
      networkInterfaces()[network.interface]?.some((each) => each.address === address)
    )
      return;
    await run([
      "ip",
      "address",
      "replace",
      `${address}/${network.subnet.bits}`,
      "dev",
      network.interface,
    ]).catch(
      // The channel reports a missing address at the start, and the head reports a missing interface.
      () => undefined,
    );
  }

  async #repeat(intervalMs: number, work: () => Promise<void>): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      const done = work().catch((error: unknown) =>
        this.#options.log.error({ error: messageOf(error) }, "a periodic task of this member has failed"),
      );
      await unlessAborted(done, signal);
      await pause(intervalMs, signal);
    }
  }
}

/** Deletes the etcd data of all seats but one. */
export function removeEtcdData(stateDirectory: string, keptSeatId?: string): void {
  const { directory } = memberFiles(stateDirectory);
  for (const name of listOrEmpty(directory)) {
    if (name.startsWith("etcd-") && name !== `etcd-${keptSeatId}`)
      rmSync(join(directory, name), { recursive: true, force: true });
  }
}
