// The operations of `provision head` on a head that is a member.
import { addAbortListener } from "node:events";
import { existsSync } from "node:fs";
import express from "express";
import { AppError } from "../base/lib/errors.ts";
import { type Log, silentLog } from "../base/lib/log.ts";
import { every } from "../base/os/every.ts";
import type { Restart } from "../state/model/member.ts";
import type {
  HandoverResponse,
  HeadsResponse,
  InvitationsResponse,
  PairProblem,
  RemovalResponse,
} from "../state/model/responses/heads.ts";
import { holderOf } from "../base/net/address-holder.ts";
import { databaseFile } from "../state/store/state-files.ts";
import type { Component } from "../state/host/components.ts";
import { admit, type Site } from "./admission.ts";
import { Assessment, type AssessmentDeps, checkMs } from "./assessment.ts";
import { readDataKey } from "./certificates.ts";
import { etcdVersion } from "./etcd-program.ts";
import { createInvitations, vacancies } from "./invitation.ts";
import { leadRefusalOf } from "./member.ts";
import { type Membership, otherHead } from "./membership.ts";
import { localExportsError } from "./problems.ts";
import { Seats } from "./seats.ts";
import { continueAlone, dissolve } from "./transitions.ts";
import { reportOf } from "../state/problems/component-report.ts";
import type { HeadProblem } from "../state/problems/open-problem.ts";

export type PairDeps = Omit<AssessmentDeps, "seatFailure"> & {
  restart: Restart;
  searchPath: string;
  log: Log;
};

const seatIntervalsMs = { settled: 2000, changing: 200 };

/** A change of etcd's leader delays writes, so it waits for the head's start, and is not repeated soon. */
const leadershipIntervalsMs = { check: 2000, afterAttempt: 60_000 };

/** A parameter `responded` is aborted when the caller has its response. A step that stops the API waits for it. */
export class Pair {
  readonly assessment: Assessment;
  readonly #deps: PairDeps;
  readonly #seats: Seats;
  /** Set while this head is active. */
  #site: Site | undefined;

  constructor(deps: PairDeps) {
    const { configurations, machine, searchPath, log } = deps;
    this.#deps = deps;
    this.#seats = new Seats(machine, readDataKey(configurations.current.stateDirectory), log);
    this.assessment = new Assessment({ ...deps, seatFailure: () => this.#site && this.#seats.failure });
    machine.channel.anyone.post("/join", express.json({ limit: "4kb" }), async (request, response) => {
      const site = this.#site;
      if (site === undefined)
        throw new AppError("unavailable", `${this.membership().self.name} is not active`, {
          hint: "run provision head status there",
        });
      const admission = {
        site,
        seats: this.#seats,
        membership: machine.membership,
        etcdVersion: () => etcdVersion(searchPath),
      };
      response.json(await admit(request.body, admission));
    });
  }

  membership(): Membership {
    return this.#deps.machine.membership();
  }

  status(): HeadsResponse {
    return this.assessment.status();
  }

  /** Returns the component of the active head, which admits members and gives them their votes. */
  component(site: Site): Component {
    const stopping = new AbortController();
    return {
      name: "heads",
      start: async () => {
        this.#site = site;
        this.#keepSeats(stopping.signal);
        this.#keepLeadership(stopping.signal);
      },
      stop: async () => {
        this.#site = undefined;
        stopping.abort();
      },
      status: () => {
        const { members, problems, canFailOver } = this.status();
        const states = members.map(
          ({ name, role, state }) => `${name} ${state === "running" ? role : state}`,
        );
        const blocking = problems.filter(({ blocks }) => blocks);
        const missing = this.#deps.pairChecks.missingSource();
        const found = blocking.slice(0, 1).map(({ message, hint }): HeadProblem => ({
          kind: "failover",
          subject: "no failover",
          text: `no failover: ${message}`,
          remedy: hint,
          severity: blocking.length,
        }));
        if (missing !== undefined) found.push({ kind: "failover", subject: "", text: missing });
        return reportOf(
          [...(canFailOver ? ["a failover would work"] : []), states.join(", ")].join("; "),
          found,
        );
      },
    };
  }

  /** Replaces the unused invitations with new ones. */
  async invite(expiresAtMs: number, dryRun: boolean): Promise<InvitationsResponse> {
    const { self, roster } = this.membership();
    const roles = vacancies(roster.members);
    if (roles.length === 0)
      throw new AppError("conflict", "the cluster already has a standby and a witness", {
        hint: "to replace a machine, first run provision head remove NAME",
      });
    const { stored, invitations } = createInvitations(self, roles, expiresAtMs);
    if (!dryRun)
      await this.#seats.update((current) => ({
        invitations: [...current.invitations.filter(({ usedBy }) => usedBy !== undefined), ...stored],
      }));
    return { dryRun, converts: false, expiresAtMs, invitations };
  }

  /** Checks a handover, and returns the function that starts it. */
  async planHandover(
    allowsLocalExports: boolean,
  ): Promise<Omit<HandoverResponse, "dryRun"> & { start: () => void }> {
    const { member, pairChecks } = this.#deps;
    const doubts = member.role() === "active" ? await this.assessment.checkBothHeads(checkMs.handover) : [];
    const membership = this.membership();
    if (member.role() !== "active")
      throw new AppError("conflict", `${membership.self.name} is ${member.role()}`, {
        hint: "wait a few seconds",
      });
    const to = otherHead(membership)?.name;
    if (to === undefined)
      throw new AppError("conflict", "there is no standby", { hint: "provision head invite" });
    // The two heads are a majority, so the witness may be down.
    const report = member.status().heads.find(({ name }) => name === to);
    const reason = report === undefined ? "it does not respond" : leadRefusalOf(report);
    if (reason !== undefined) throw refusal({ message: reason }, `${to} is not ready: `);
    const own = pairChecks.ownRefusal();
    if (own !== undefined) throw refusal(own);
    const other = doubts.find(({ blocks }) => blocks) ?? pairChecks.standbyRefusal();
    if (other !== undefined) throw refusal(other, `${to} is not ready: `);
    const lost = pairChecks.lostExports();
    if (lost.length > 0 && !allowsLocalExports) throw localExportsError(lost);
    return {
      from: membership.self.name,
      to,
      start: () => member.handover("the administrator has asked for it"),
    };
  }

  async remove(name: string, dryRun: boolean, responded: AbortSignal): Promise<RemovalResponse> {
    const { configurations, member, restart } = this.#deps;
    const { self, roster } = this.membership();
    const target = roster.members.find((each) => each.name === name);
    const remaining = roster.members.filter((each) => each !== target).map((each) => each.name);
    if (target === undefined)
      throw new AppError("not-found", `there is no member ${name}; the members are ${remaining.join(", ")}`);
    if (target.id === self.id && remaining.length > 0)
      throw new AppError("conflict", `${name} is the active head`, {
        hint: `hand over first; or, to return to a single head, first remove ${remaining.join(" and ")}`,
      });
    if (dryRun) return { dryRun, removed: [name], remaining };
    if (target.id === self.id)
      addAbortListener(responded, () => restart(() => dissolve(configurations.current)));
    else {
      await this.#seats.remove(target.id);
      await member.forget(name);
    }
    return { dryRun, removed: [name], remaining };
  }

  /** Restarts this head as the only member. @throws AppError if that could leave two active heads */
  async force(dryRun: boolean, responded: AbortSignal): Promise<RemovalResponse> {
    const { configurations, machine, member, restart } = this.#deps;
    const config = configurations.current;
    const { self, roster } = this.membership();
    const others = roster.members.filter(({ id }) => id !== self.id);
    const refuse = (message: string, hint = "provision head status"): never => {
      throw new AppError("conflict", message, { hint });
    };
    const { role, hasMajority } = member.status();
    if (role === "active" || role === "taking-over") refuse(`${self.name} is already active`);
    if (hasMajority && others.length > 0)
      refuse("the cluster has a majority, so a head takes over by itself");
    await machine.poll();
    for (const { id, name } of others) {
      const health = machine.observe(id)?.etcd;
      if (health !== undefined && health.problem === undefined) refuse(`${name} still belongs to a majority`);
    }
    const holder = await holderOf(config.address, config.interface);
    if (holder !== undefined)
      refuse(`another machine (${holder}) holds ${config.address}`, "power off the other head first");
    if (!existsSync(databaseFile(config.stateDirectory)))
      refuse(`${self.name} has never received the database`, "restore a backup on a single head");
    if (!dryRun)
      addAbortListener(responded, () =>
        restart(async () => continueAlone(config.stateDirectory, this.membership())),
      );
    return { dryRun, removed: others.map(({ name }) => name), remaining: [self.name] };
  }

  #keepLeadership(signal: AbortSignal): void {
    const pauseMs = (hasTried?: boolean): number =>
      leadershipIntervalsMs[hasTried ? "afterAttempt" : "check"];
    const failure = "cannot become the leader of etcd";
    const gate = this.#deps.member.gate();
    // The member's status already reports an etcd that does not respond.
    every<boolean | undefined>({ pauseMs, signal, log: silentLog, failure }, () =>
      gate(() => this.#seats.takeLeadership()),
    );
  }

  #keepSeats(signal: AbortSignal): void {
    const pauseMs = (isSettled = true): number => seatIntervalsMs[isSettled ? "settled" : "changing"];
    const failure = "cannot check the members of etcd";
    const gate = this.#deps.member.gate();
    const step = (): Promise<boolean> => this.#seats.step();
    const haveAllVotes = (): boolean =>
      this.membership().roster.members.filter(({ seat }) => seat?.votes).length === 3;
    every<boolean | undefined>({ pauseMs, now: true, signal, log: this.#deps.log, failure }, () =>
      haveAllVotes() ? gate(step) : step(),
    );
  }
}

function refusal(
  { message, hint = "provision head status" }: Omit<PairProblem, "blocks">,
  prefix = "",
): AppError {
  return new AppError("conflict", prefix + message, { hint });
}
