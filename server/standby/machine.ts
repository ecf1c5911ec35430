import { Agent } from "node:https";
import { join } from "node:path";
import { removeTreeSync } from "../../common/remove-tree.ts";
import type { Config } from "../state/config/config.ts";
import { messageOf } from "../base/lib/errors.ts";
import type { Log } from "../base/lib/log.ts";
import type { PairProblem } from "../state/model/responses/heads.ts";
import { freeBytes, listOrEmpty } from "../base/os/files.ts";
import { Supervisor } from "../base/os/supervisor.ts";
import { every } from "../base/os/every.ts";
import { provisionVersion } from "../paths.ts";
import { readMemberTls } from "./certificates.ts";
import { Channel } from "./channel.ts";
import { EtcdClient } from "./etcd-client.ts";
import { checkPeerPort, etcdProgram } from "./etcd-program.ts";
import { keys } from "./keys.ts";
import { type EtcdHealth, Growth, maintainEtcd, stalledProblem } from "./maintenance.ts";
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
import { OwnAddress } from "./own-address.ts";

/** A member's report about its machine. */
export type MachineReport = {
  version: string;
  nowMs: number;
  freeBytes: number | undefined;
  /** Absent if the member has no seat, or has not checked its etcd yet. */
  etcd: EtcdHealth | undefined;
  /** The seat that `etcd` describes. */
  seatId?: string | undefined;
  /** The names of the members that this one cannot reach. */
  unreachable: string[];
  /** The names of the members whose etcd does not respond to this one. Only heads check that. */
  silentPeers?: string[];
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

const pollTimeoutMs = 2000;

/** The pauses of the periodic tasks are longer while three members vote and work. A request for the status does not wait for them. */
const pausesMs = {
  steady: { poll: 4000, maintenance: 5000, peers: 30_000 },
  otherwise: { poll: 1000, maintenance: 2000, peers: 5000 },
} as const;

/** Runs the parts that every member has: the channel, etcd and its maintenance, and the exchange of rosters and reports. */
export class MemberMachine {
  readonly channel: Channel;
  readonly etcd: EtcdClient;
  readonly #options: MachineOptions;
  readonly #supervisor: Supervisor<Membership>;
  readonly #observations = new Map<string, Observation>();
  readonly #stopping = new AbortController();
  readonly #address: OwnAddress | undefined;
  /** It keeps no connection, because a firewall may block only new ones. */
  readonly #peerAgent: Agent;
  readonly #growth = new Growth();
  #membership: Membership;
  #silentPeers: string[] = [];
  #isListening = false;
  #seatId: string | undefined;
  #health: EtcdHealth | undefined;

  constructor(options: MachineOptions) {
    const { stateDirectory, membership, searchPath, log } = options;
    const tls = readMemberTls(stateDirectory);
    this.#options = options;
    this.#membership = membership;
    this.#peerAgent = new Agent(tls);
    this.#address = options.network && new OwnAddress(membership.self, options.network, log);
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
    await this.#connect();
    const { signal } = this.#stopping;
    const failure = "a periodic task of this member has failed";
    // `stop` does not wait for these tasks, because a silent member would delay it.
    const task = { now: true, signal, log: this.#options.log, failure } as const;
    const pauseOf = (name: keyof typeof pausesMs.steady) => (): number =>
      pausesMs[this.#isSteady() ? "steady" : "otherwise"][name];
    every({ ...task, pauseMs: pauseOf("poll") }, async () => {
      // Two members that were left behind by `force` would form a majority, so they ask before they start etcd.
      if (this.#isListening) await this.#followSeat();
      await this.#connect();
    });
    every({ ...task, pauseMs: pauseOf("maintenance") }, () => this.#maintain());
    if (this.#membership.self.role === "head")
      every({ ...task, pauseMs: pauseOf("peers") }, () => this.checkPeers());
  }

  hasEtcdProblem(): boolean {
    return this.#seatId !== undefined && this.#health?.problem !== undefined;
  }

  /** Returns why this machine lacks its own address. */
  problems(): PairProblem[] {
    return [this.#address?.problem ?? []].flat();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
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

  /** Tests the connections between the etcd members. While the active head leads etcd, the other two need none until it fails. */
  async checkPeers(): Promise<void> {
    const { self, roster } = this.#membership;
    const peers = roster.members.filter(({ id, seat }) => id !== self.id && seat?.votes === true);
    const results = await Promise.allSettled(
      peers.map((peer) => checkPeerPort(peer, this.#peerAgent, pollTimeoutMs)),
    );
    this.#silentPeers = peers.filter((_, at) => results[at]?.status === "rejected").map(({ name }) => name);
  }

  /** Writes to etcd, and returns the names of the members that report no problem but do not store that write. */
  async findStalled(): Promise<string[]> {
    const working = this.#membership.roster.members.filter(({ id, seat }) => {
      const health = this.observe(id)?.etcd;
      return seat?.votes === true && health !== undefined && health.problem === undefined;
    });
    if (working.length < 3) return [];
    await this.etcd.transact({ run: [{ put: keys.probe, value: "" }] });
    const problems = await Promise.all(working.map((member) => stalledProblem(this.etcd, member)));
    return working.filter((_, at) => problems[at] !== undefined).map(({ name }) => name);
  }

  #isSteady(): boolean {
    const working = this.#membership.roster.members.filter(({ id, seat }) => {
      const { etcd, unreachable = [], silentPeers = [] } = this.observe(id) ?? {};
      const isConnected = unreachable.length + silentPeers.length === 0;
      return seat?.votes === true && etcd !== undefined && etcd.problem === undefined && isConnected;
    });
    return working.length === 3;
  }

  /** Opens the channel as soon as the machine has its address, and polls the other members. */
  async #connect(): Promise<void> {
    await this.#address?.addIfMissing();
    if (this.#stopping.signal.aborted || (!this.#isListening && this.#address?.problem !== undefined)) return;
    if (!this.#isListening) await this.channel.start();
    await this.poll();
    this.#isListening = true;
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
      seatId: this.#seatId,
      unreachable: roster.members
        .filter(({ id }) => id !== self.id && !this.#observations.has(id))
        .map(({ name }) => name),
      silentPeers: this.#silentPeers,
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
    this.#health = await maintainEtcd(this.etcd, this.#membership, this.#options.log, this.#growth);
  }
}

/** Deletes the etcd data of all seats but one. */
export function removeEtcdData(stateDirectory: string, keptSeatId?: string): void {
  const { directory } = memberFiles(stateDirectory);
  for (const name of listOrEmpty(directory)) {
    if (/^etcd-[0-9a-f]{16}$/.test(name) && name !== `etcd-${keptSeatId}`)
      removeTreeSync(join(directory, name));
  }
}
