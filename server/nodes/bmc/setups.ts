import { bmcAccountName } from "../../../common/tasks.ts";
import { type Clock, monotonicClock } from "../../base/lib/clock.ts";
import { messageOf } from "../../base/lib/errors.ts";
import { reconcile } from "../../base/lib/reconcile.ts";
import type { Tracker } from "../../netboot/tracker/tracker.ts";
import type { Config } from "../../state/config/config.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { BmcSetupResponse } from "../../state/model/responses/bmc.ts";
import { bmcOf } from "../../state/model/settings/bmc.ts";
import type { BmcAccounts } from "../../state/store/bmc-accounts.ts";
import type { LoginFailure, PowerUseCases } from "../power/use-cases.ts";
import type { NodeTasks } from "../tasks/node-tasks.ts";
import { knownAddresses, type OwnerOf } from "./known-addresses.ts";
import { denialCause, silenceCause } from "./login-causes.ts";
import { generateBmcPassword } from "./password.ts";
import { type BmcPlan, planBmc } from "./plan.ts";
import type { FindResponder } from "./responder.ts";
import { bmcRefusal } from "../../state/model/isolation.ts";

export type BmcSetupsDeps = {
  config: Config;
  directory: Directory;
  tracker: Tracker;
  bmcAccounts: BmcAccounts;
  tasks: NodeTasks;
  power: Pick<PowerUseCases, "logIn" | "admit">;
  /** Returns the own addresses of two heads and their witness. */
  memberAddresses: () => readonly string[];
  findResponder: FindResponder;
};

/** The number of times that a node sets up its BMC in one boot. */
const maxAttempts = 3;

/** The first and the longest wait after a failure. A BMC may need a minute to restart its network. */
const retryMs = { first: 10_000, longest: 300_000 };

/** Failed logins count as a failed setup only after this many. */
const patientLogins = 3;

/** BMCs lock an account after five refused logins, some for an hour. The head pauses before that, and for longer. */
const lockout = { refusals: 3, pauseMs: 65 * 60_000 };

/** The progress since the node's boot, its settings or the head last changed. */
type Progress = {
  attempts: number;
  failures: number;
  dueMs: number;
  error?: string;
  lacksPending?: boolean;
  /** The number of logins that the BMC has refused since the node last set the password. */
  refusals: number;
  loginDueMs: number;
  /** Set once the head has tried to correct its account with `bmc.user`. */
  repair?: { error: string | undefined };
};

type Job = {
  node: ClusterNode;
  plan: BmcPlan | string;
  /** The settings that `progress` belongs to. */
  inputs: string;
  /** Identifies the machine, so that a replacement is set up too. `boot` is the boot for which it was read. */
  machine?: { boot: string; identity: string };
  progress: Progress;
  running?: Promise<void> | undefined;
};

/**
 * Sets up the BMCs of the nodes that have `bmc.configure`. The head stores a new password, the node gives it to its BMC, and the head logs
 * in with it. Only then does it replace the former password, so the head knows the BMC's password wherever this is interrupted.
 */
export class BmcSetups {
  readonly #deps: BmcSetupsDeps;
  readonly #clock: Clock;
  readonly #jobs = new Map<number, Job>();
  readonly #running = new Set<Promise<void>>();
  readonly #followInventory = reconcile({
    inputs: () => [this.#deps.directory.revision(), this.#deps.memberAddresses().join()],
    run: () => this.#planAll(),
  });

  constructor(deps: BmcSetupsDeps, clock: Clock = monotonicClock) {
    this.#deps = deps;
    this.#clock = clock;
  }

  /** Starts the steps that are due. It does not wait for them. */
  async advance(signal: AbortSignal): Promise<void> {
    await this.refresh();
    for (const job of this.#jobs.values()) {
      const isDue = job.running === undefined && job.progress.dueMs <= this.#clock.nowMs();
      if (!isDue || !(this.#mayApply(job) || this.#mayLogIn(job))) continue;
      const running = this.#step(job, signal).finally(() => {
        this.#running.delete(running);
        job.running = undefined;
      });
      this.#running.add((job.running = running));
    }
  }

  /** Resolves when the steps that have started are over. */
  async settled(): Promise<void> {
    await Promise.all(this.#running);
  }

  /** Reads the settings and the machines that have changed. */
  async refresh(): Promise<void> {
    this.#followInventory();
    const boots = [...this.#jobs.values()].map((job) => ({ job, boot: this.#bootOf(job.node) }));
    const changed = boots.filter(({ job, boot }) => job.machine?.boot !== boot);
    if (changed.length === 0) return;
    const hardware = await this.#deps.tracker.hardwareOf(changed.map(({ job }) => job.node.id));
    for (const { job, boot } of changed) {
      const { serial, uuid } = hardware.get(job.node.id) ?? {};
      job.machine = { boot, identity: `${serial} ${uuid}` };
      job.progress = freshProgress();
    }
  }

  /** Makes the nodes set up their BMCs again, with new passwords. */
  async restart(nodes: readonly ClusterNode[]): Promise<void> {
    await this.#deps.bmcAccounts.update(nodes, { applied: undefined, verified: undefined });
    for (const job of nodes.flatMap(({ id }) => this.#jobs.get(id) ?? [])) job.progress = freshProgress();
  }

  get isInUse(): boolean {
    return this.#jobs.size > 0;
  }

  /** Returns the states as of the last `refresh`. */
  all(): BmcSetupResponse[] {
    return Array.from(this.#jobs.values(), ({ node }) => this.stateOf(node));
  }

  stateOf(node: ClusterNode): BmcSetupResponse {
    const bmc = bmcOf(node, this.#deps.directory);
    const { address, configure } = bmc;
    const refusal = bmcRefusal(this.#deps.config.isolation, bmc, node.ip);
    const { mac } = this.#deps.bmcAccounts.of(node);
    const job = this.#jobs.get(node.id);
    return {
      name: node.name,
      ...(job === undefined || configure !== true ? { state: "off" } : this.#stateOf(job)),
      ...(refusal !== undefined && { detail: refusal.message }),
      ...(address !== undefined && { address }),
      ...(mac !== undefined && { mac }),
    };
  }

  #stateOf(job: Job): Pick<BmcSetupResponse, "state" | "detail"> {
    const { node, plan, progress } = job;
    if (typeof plan === "string") return { state: "failed", detail: plan };
    if (this.#isDone(job)) return { state: "ready" };
    if (progress.error !== undefined) return { state: "failed", detail: progress.error };
    if (this.#isApplied(job)) return { state: "running", detail: "waiting for the BMC to accept a login" };
    const refusal = this.#deps.tasks.refusal(node);
    return refusal === undefined
      ? { state: "running", detail: "the node is setting up its BMC" }
      : { state: "waiting", detail: refusal };
  }

  #planAll(): void {
    const { config, directory, bmcAccounts, memberAddresses } = this.#deps;
    const wanted = directory.nodes().flatMap((node) => {
      const bmc = bmcOf(node, directory);
      if (bmcRefusal(config.isolation, bmc, node.ip) !== undefined) return [];
      // If the setting is removed during a change of the password, the head must still find out which one the BMC has.
      const { password, pending } = bmcAccounts.of(node);
      const isChanging = password !== undefined && pending !== undefined;
      return bmc.configure === true || isChanging ? { node, bmc } : [];
    });
    const ownerOf: OwnerOf =
      wanted.length === 0 ? () => undefined : knownAddresses(config, directory, memberAddresses());
    for (const { node, bmc } of wanted) {
      const plan = bmc.configure === true ? planBmc(bmc, config, (ip) => ownerOf(ip, node)) : "off";
      // A corrected login or MAC address lets a failed setup try again, but does not repeat a finished one.
      const inputs = JSON.stringify([plan, bmc.mac, bmc.user, bmc.password]);
      const job = this.#jobs.get(node.id) ?? { node, plan, inputs, progress: freshProgress() };
      if (inputs !== job.inputs) job.progress = freshProgress();
      this.#jobs.set(node.id, Object.assign(job, { node, plan, inputs }));
    }
    const ids = new Set(wanted.map(({ node }) => node.id));
    for (const id of this.#jobs.keys()) if (!ids.has(id)) this.#jobs.delete(id);
  }

  /** The first report of a boot has the hardware. */
  #bootOf(node: ClusterNode): string {
    const { tracker } = this.#deps;
    return `${tracker.lastBootOf(node)?.id} ${tracker.hasReportOf(node)}`;
  }

  #isDone(job: Job): boolean {
    const { verified, pending } = this.#deps.bmcAccounts.of(job.node);
    return pending === undefined && verified === keyOf(job);
  }

  #isApplied(job: Job): boolean {
    return this.#deps.bmcAccounts.of(job.node).applied === keyOf(job);
  }

  #mayApply(job: Job): boolean {
    const { node, plan, machine, progress } = job;
    if (typeof plan === "string" || progress.attempts >= maxAttempts) return false;
    if (this.#isDone(job) || this.#isApplied(job)) return false;
    return machine?.boot === this.#bootOf(node) && this.#deps.tasks.refusal(node) === undefined;
  }

  /** The node need not be up, and need not have confirmed anything: it may have lost its power just after it set the password. */
  #mayLogIn({ node, progress }: Job): boolean {
    if (progress.lacksPending === true || progress.loginDueMs > this.#clock.nowMs()) return false;
    return this.#deps.bmcAccounts.of(node).pending !== undefined;
  }

  /** Never rejects. */
  async #step(job: Job, signal: AbortSignal): Promise<void> {
    const { progress } = job;
    try {
      if (this.#mayApply(job)) await this.#apply(job, signal);
      if (this.#mayLogIn(job) && !signal.aborted) await this.#logIn(job, signal);
    } catch (error) {
      progress.error = `cannot store the password: ${messageOf(error)}`;
    }
    if (this.#isDone(job)) return;
    progress.dueMs = this.#clock.nowMs() + Math.min(retryMs.first * 2 ** progress.failures, retryMs.longest);
    progress.failures += 1;
  }

  async #apply(job: Job, signal: AbortSignal): Promise<void> {
    const { bmcAccounts, directory, findResponder, tasks } = this.#deps;
    const { node, plan, progress } = job;
    if (typeof plan === "string") return;
    const key = keyOf(job);
    const { mac: preferred } = bmcOf(node, directory);
    const responder = await findResponder(plan.address).catch(messageOf);
    if (typeof responder === "string")
      return void (progress.error = `cannot check that ${plan.address} is free: ${responder}`);
    // The BMC may have the pending password already, so it must not be replaced.
    const password = bmcAccounts.of(node).pending ?? generateBmcPassword();
    await bmcAccounts.update([node], { pending: password, applied: undefined, verified: undefined });
    progress.attempts += 1;
    const known = { ...(preferred !== undefined && { mac: preferred }), ...(responder && { responder }) };
    const { error, mac } = await tasks.run(node, { kind: "bmc", ...plan, ...known, password }, signal);
    progress.lacksPending = false;
    if (error !== undefined) return void (progress.error = error);
    delete progress.error;
    Object.assign(progress, { refusals: 0, loginDueMs: 0 });
    await bmcAccounts.update([node], { applied: key, mac });
  }

  async #logIn(job: Job, signal: AbortSignal): Promise<void> {
    const { bmcAccounts, directory, power } = this.#deps;
    const { node, plan, progress } = job;
    const { pending: password = "", applied } = bmcAccounts.of(node);
    let { address } = bmcAccounts.bmcOf(node, directory);
    const logIn = (): Promise<LoginFailure | undefined> =>
      power.logIn(node, signal, { user: bmcAccountName, password, ...(address && { address }) });
    let failure = await logIn();
    if (failure?.denial !== undefined && applied !== undefined && (await this.#repair(job, signal))) {
      progress.refusals += 1;
      failure = await logIn();
    }
    if (failure !== undefined && applied === undefined) {
      // If the former login still works, further attempts with the new password could only make the BMC lock the account.
      progress.lacksPending = (await power.logIn(node, signal)) === undefined;
      // The node may have moved its BMC without confirming it. Only that BMC has the pending password.
      if (!progress.lacksPending && typeof plan !== "string" && plan.address !== address) {
        address = plan.address;
        failure = await logIn();
      }
    }
    if (failure === undefined) {
      if (applied !== undefined) delete progress.error;
      return await bmcAccounts.update([node], {
        password,
        pending: undefined,
        applied: undefined,
        verified: applied,
        address,
      });
    }
    if (failure.denial !== undefined) progress.refusals += 1;
    if (progress.refusals >= lockout.refusals && failure.denial !== undefined)
      progress.loginDueMs = this.#clock.nowMs() + lockout.pauseMs;
    if (applied === undefined) return;
    if (progress.failures >= patientLogins || progress.refusals > 1 || progress.repair?.error !== undefined)
      progress.error = `the node has set up its BMC, but the head's login fails: ${failure.error}${await this.#causeOf(job, failure)}`;
  }

  /** Corrects the head's account with `bmc.user`. It tries once, so that a wrong password cannot lock that account. Returns true on success. */
  async #repair({ node, progress }: Job, signal: AbortSignal): Promise<boolean> {
    const { directory, power } = this.#deps;
    const { user, password } = bmcOf(node, directory);
    if (user === undefined || password === undefined || progress.repair !== undefined) return false;
    progress.repair = { error: await power.admit(node, bmcAccountName, { user, password }, signal) };
    return progress.repair.error === undefined;
  }

  /** Returns a clause with the likely cause of a failed login, or an empty text. */
  async #causeOf({ plan, progress }: Job, { denial, remedy }: LoginFailure): Promise<string> {
    if (denial !== undefined) return `; ${denialCause(denial, progress.repair)}`;
    if (remedy !== undefined) return `; ${remedy}`;
    if (typeof plan === "string") return "";
    return await this.#deps.findResponder(plan.address).then(
      (responder) => `; ${silenceCause(plan.address, responder !== undefined, plan.enablesIpmi)}`,
      (error: unknown) => `; ${messageOf(error)}`,
    );
  }
}

function freshProgress(): Progress {
  return { attempts: 0, failures: 0, dueMs: 0, refusals: 0, loginDueMs: 0 };
}

function keyOf({ plan, machine }: Job): string {
  return JSON.stringify([plan, machine?.identity]);
}
