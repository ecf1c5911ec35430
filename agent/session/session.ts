import {
  type AgentConfig,
  bondCheckMs,
  type NodeReport,
  type PhaseReport,
  reportIntervalMs,
} from "../../common/contract.ts";
import type { UnlimitedWait } from "../../common/readiness.ts";
import type { SecretsReport } from "../../common/secrets.ts";
import type { UpdatesReport } from "../../common/updates.ts";
import { type Credential, credentialRequest, openCredential, saveCredential } from "./credential.ts";
import type { HeadResponse, HeadClient } from "./head-client.ts";
import type { HeartbeatClient } from "./heartbeat-client.ts";
import { hasInventory, Heartbeats } from "./heartbeats.ts";
import { type Backoff, refusedBackoff, retryDelayMs, unansweredBackoff } from "./retry.ts";
import { type Machine, Sampler } from "../probes/sampler.ts";

export type SessionDeps = {
  config: AgentConfig;
  credentialFile: string;
  head: HeadClient;
  heartbeats: HeartbeatClient;
  machine: Machine;
  clock: SessionClock;
  /** Called with the node's credential after every accepted report, and after every heartbeat that stands for one. */
  reported?: (secret: string, answer: HeadResponse) => void;
  /** Called when the head has accepted the credential, also after a restored head has refused it. */
  exchanged?: () => void;
  /** Returns what the node is waiting for before it reports that it is up, or undefined if it is ready. */
  waitingFor?: () => { text: string; unlimited?: UnlimitedWait } | undefined;
  /** Returns the state of the node's files, for each report. */
  updates?: () => UpdatesReport | undefined;
  /** Returns the versions of the secrets that the node uses, for each report. */
  secrets?: () => SecretsReport;
  /** Set if `reported` runs the head's tasks. */
  takesTasks?: true;
  /** Called with the response to each report of what the node is waiting for. */
  waited?: (answer: HeadResponse) => void;
  /** One plain line per event, for the journal. */
  say: (line: string) => void;
};

/** A required mount can be missing for hours, so the checks slow down after the first few. */
const readyChecks = { firstMs: 250, firstCount: 20, laterMs: 2000 };

/** Time and chance, as arguments, so that tests decide them. */
export type SessionClock = {
  nowMs: () => number;
  /** Seconds since the node's kernel started. */
  uptimeSeconds: () => number;
  /** Rejects when the signal aborts. */
  sleep: (ms: number, signal: AbortSignal) => Promise<unknown>;
  /** Returns when to repeat work that began at `fromMs`, so that it shares a wake-up with other work. Default: after `periodMs`. */
  tickAfter?: (fromMs: number, periodMs: number) => number;
  /** 0 to 1. */
  chance: () => number;
};

/**
 * Runs an agent's session with the head, from the boot token to the last report:
 *
 *     made ──POST /credential──▶ exchanged ──POST /phase up──▶ announced ──POST /report, heartbeats…
 *       ▲                                                          │ 403: not this boot's credential (any more)
 *       └──────────────────────────────────────────────────────────┘
 *
 * It never gives up and never throws but for the abort of its signal: a head may be down for minutes, or be put back
 * from a backup that knows nothing of this boot.
 */
export class Session {
  readonly #deps: SessionDeps;
  readonly #signal: AbortSignal;
  readonly #sampler: Sampler;
  readonly #heartbeats: Heartbeats;
  #credential: Credential;
  /** Refusals, of whatever request, since the last report that was taken. */
  #refusals = 0;
  #wasUp = false;
  #silentSinceMs: number | undefined;

  constructor(deps: SessionDeps, signal: AbortSignal) {
    this.#deps = deps;
    this.#signal = signal;
    this.#sampler = new Sampler(deps.machine);
    this.#heartbeats = new Heartbeats(deps.heartbeats, deps.say);
    this.#credential = openCredential(deps.credentialFile, deps.config.token);
    this.#save();
  }

  /** What the node can prove itself with now. */
  get #secret(): string {
    return this.#credential.stage === "made" ? this.#deps.config.token : this.#credential.secret;
  }

  /**
   * The last word, when the machine goes down; once `run` has ended. An agent that comes after it in the same boot, as
   * after a soft reboot, says `up` again.
   */
  async sayStopping(limitMs: number): Promise<void> {
    const { head, clock, say } = this.#deps;
    const body: PhaseReport = { phase: "stopping", uptimeSeconds: clock.uptimeSeconds() };
    try {
      const { status } = await head.post("/phase", this.#secret, body, { limitMs });
      say(`notified the head that this node is shutting down (HTTP status ${status})`);
    } catch (error) {
      say(`could not notify the head that this node is shutting down: ${textOf(error)}`);
    }
    if (this.#credential.stage === "announced") this.#advance("exchanged");
  }

  /** Only ever ends by throwing, when the signal aborts. */
  async run(): Promise<never> {
    for (;;) {
      const step = this.#credential.stage;
      if (!(await this.#step(step))) await this.#refused(step);
    }
  }

  async #step(stage: Credential["stage"]): Promise<boolean> {
    switch (stage) {
      case "made": {
        const accepted = await this.#insist("/credential", () => credentialRequest(this.#credential));
        if (!accepted) return false;
        this.#advance("exchanged", "the head accepted this node's credential");
        this.#deps.exchanged?.();
        return true;
      }
      case "exchanged": {
        const accepted = (await this.#awaitReady()) && (await this.#insist("/phase", () => this.#phaseUp()));
        if (accepted) this.#advance("announced", "notified the head that this node is up");
        return accepted;
      }
      case "announced": {
        this.#wasUp = true;
        return await this.#report();
      }
    }
  }

  /** Reports what the node is waiting for until it is ready. Returns false if the head refuses such a report. */
  async #awaitReady(): Promise<boolean> {
    // A node that was up stays up when it repeats the token exchange. It reports a lost mount as a problem.
    if (this.#wasUp) return true;
    const { waitingFor, clock } = this.#deps;
    let [dueMs, checks] = [0, 0];
    for (let wait = waitingFor?.(); wait !== undefined; wait = waitingFor?.()) {
      if (clock.nowMs() >= dueMs) {
        const { text: message, unlimited: unlimitedWait } = wait;
        const report: PhaseReport = { phase: "waiting", message, ...(unlimitedWait && { unlimitedWait }) };
        if ((await this.#post("/phase", report)) === "refused") return false;
        dueMs = clock.nowMs() + reportIntervalMs;
      }
      checks += 1;
      await this.#sleep(checks <= readyChecks.firstCount ? readyChecks.firstMs : readyChecks.laterMs);
    }
    return true;
  }

  #phaseUp(): PhaseReport {
    return { phase: "up", reportFollows: true, uptimeSeconds: this.#deps.clock.uptimeSeconds() };
  }

  /** Runs one report interval. Returns false if the head refuses the report. */
  async #report(): Promise<boolean> {
    const startedMs = this.#deps.clock.nowMs();
    const goesOn = this.#heartbeats.areOffered
      ? await this.#sendHeartbeat()
      : await this.#insist("/report", () => this.#sample());
    if (goesOn) await this.#sleepUntil(this.#tickAfter(startedMs, reportIntervalMs));
    return goesOn;
  }

  #sample(): NodeReport {
    const { clock } = this.#deps;
    const updates = this.#deps.updates?.();
    const secrets = this.#deps.secrets?.();
    return {
      ...this.#sampler.next(clock.nowMs(), clock.uptimeSeconds()),
      ...(updates && { updates }),
      ...(secrets && { secrets }),
      ...(this.#deps.takesTasks && { takesTasks: true }),
    };
  }

  /** Sends a heartbeat, and the report if it is needed. A failed report is not retried here, so that the heartbeats continue. */
  async #sendHeartbeat(): Promise<boolean> {
    let report = this.#sample();
    const next = await this.#heartbeats.send(report);
    if (next.kind === "nothing") return true;
    if (next.kind === "current") {
      this.#answered();
      this.#deps.reported?.(this.#secret, next.response);
      return true;
    }
    if (next.kind === "complete-report") {
      this.#sampler.notTaken();
      // A second reading of the load would cover only a few milliseconds.
      report = { ...this.#sample(), load: report.load };
    }
    const outcome = await this.#post("/report", report);
    if (typeof outcome === "string") this.#answered();
    else {
      // Otherwise an outage would give every node something to report, and they would all connect when the head returns.
      if (hasInventory(report)) this.#sampler.notTaken();
      this.#heartbeats.failed(this.#deps.clock.chance());
      this.#unanswered("/report", outcome.failure);
    }
    return outcome !== "refused";
  }

  #reportAccepted(report: NodeReport, answer: HeadResponse): void {
    const { credentialDigest } = credentialRequest(this.#credential);
    this.#refusals = 0;
    this.#sampler.accepted({ byNewHead: this.#heartbeats.accepted(report, answer, credentialDigest) });
    this.#deps.reported?.(this.#secret, answer);
  }

  /** Until the next report is due, or a bond has changed. */
  async #sleepUntil(dueMs: number): Promise<void> {
    const { clock } = this.#deps;
    for (;;) {
      const nowMs = clock.nowMs();
      const wakeMs = this.#sampler.hasBonds ? Math.min(this.#tickAfter(nowMs, bondCheckMs), dueMs) : dueMs;
      await this.#sleep(Math.max(0, wakeMs - nowMs));
      if (wakeMs === dueMs || this.#sampler.bondsChanged()) return;
    }
  }

  #tickAfter(fromMs: number, periodMs: number): number {
    return this.#deps.clock.tickAfter?.(fromMs, periodMs) ?? fromMs + periodMs;
  }

  /** Posts until the head answers. True: it accepted; false: it refused, and would again. */
  async #insist(path: string, body: () => object): Promise<boolean> {
    for (let attempt = 1; ; attempt++) {
      const outcome = await this.#post(path, body());
      if (outcome === "accepted" || outcome === "refused") {
        this.#answered();
        return outcome === "accepted";
      }
      this.#sampler.notTaken();
      this.#unanswered(path, outcome.failure);
      await this.#backOff(unansweredBackoff, attempt);
    }
  }

  async #post(path: string, body: object): Promise<"accepted" | "refused" | { failure: string }> {
    const { head } = this.#deps;
    try {
      const answer = await head.post(path, this.#secret, body, { signal: this.#signal });
      const { status } = answer;
      if (status >= 200 && status < 300) {
        if (path === "/report") this.#reportAccepted(body as NodeReport, answer);
        if ("phase" in body && body.phase === "waiting") this.#deps.waited?.(answer);
        return "accepted";
      }
      // 404: the node is not in the inventory any more. It may be added again.
      if (status === 401 || status === 403 || status === 404) return "refused";
      return { failure: `HTTP status ${status}` };
    } catch (error) {
      this.#signal.throwIfAborted();
      return { failure: textOf(error) };
    }
  }

  async #refused(stage: Credential["stage"]): Promise<void> {
    this.#refusals += 1;
    if (this.#refusals === 1) this.#deps.say(refusalText[stage]);
    if (stage !== "made") this.#advance("made");
    this.#heartbeats.forget();
    this.#sampler.notTaken();
    await this.#backOff(refusedBackoff, this.#refusals);
  }

  #advance(stage: Credential["stage"], line?: string): void {
    this.#credential = { ...this.#credential, stage };
    this.#save();
    if (line !== undefined) this.#deps.say(line);
  }

  /** An agent that cannot write to /run works all the same, as long as it lives. */
  #save(): void {
    const { credentialFile, config, say } = this.#deps;
    try {
      saveCredential(credentialFile, config.token, this.#credential);
    } catch (error) {
      say(`cannot save the credential to ${credentialFile}: ${textOf(error)}`);
    }
  }

  #unanswered(path: string, failure: string): void {
    if (this.#silentSinceMs !== undefined) return; // said so already
    this.#silentSinceMs = this.#deps.clock.nowMs();
    this.#deps.say(`request to the head failed: POST ${this.#deps.config.url}${path} (${failure}); retrying`);
  }

  #answered(): void {
    if (this.#silentSinceMs === undefined) return;
    const seconds = Math.round((this.#deps.clock.nowMs() - this.#silentSinceMs) / 1000);
    this.#silentSinceMs = undefined;
    this.#deps.say(`the head is responding again after ${seconds} s`);
  }

  async #backOff(backoff: Backoff, attempt: number): Promise<void> {
    await this.#sleep(retryDelayMs(backoff, attempt, this.#deps.clock.chance()));
  }

  async #sleep(ms: number): Promise<void> {
    await this.#deps.clock.sleep(ms, this.#signal);
  }
}

function textOf(error: unknown): string {
  return error instanceof Error ? error.message || error.name : String(error);
}

const refusalText: Readonly<Record<Credential["stage"], string>> = {
  made:
    "the head rejected the boot token: it is already used or unknown, or the node is not in the inventory. " +
    "Reboot the node to get a new token; until then the agent retries periodically",
  exchanged: "the head rejected this node's credential; repeating the token exchange",
  announced:
    "the head rejected the report: the credential does not match the current boot; repeating the token exchange",
};
