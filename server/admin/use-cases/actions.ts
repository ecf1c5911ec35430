import { monotonicClock, systemClock } from "../../base/lib/clock.ts";
import { AppError, type ErrorCode, messageOf } from "../../base/lib/errors.ts";
import { namesText } from "../../state/model/names-text.ts";
import type * as requests from "../../state/model/requests.ts";
import type { ActionReport } from "../../state/model/requests.ts";
import type { ActionResponse, ChangeResponse } from "../../state/model/responses/changes.ts";
import type { ImageChangeResponse } from "../../state/model/responses/images.ts";
import type { WipeDisksResponse } from "../../state/model/responses/jobs.ts";
import type { PowerResponse } from "../../state/model/responses/power.ts";
import type { RolloutStartResponse } from "../../state/model/responses/rollouts.ts";
import type { RotationStartResponse } from "../../state/model/responses/rotations.ts";
import type { SlurmChangeResponse } from "../../state/model/responses/slurm.ts";
import { type RotationRequest, secretNames } from "../../state/model/rotation.ts";
import {
  describeOptions,
  type DisableSlurmRequest,
  type EnableSlurmRequest,
} from "../../state/model/slurm.ts";
import type { Author, HistoryStore } from "../../state/store/history-store.ts";
import type { DiskWipeUseCases } from "../../nodes/disks/use-cases.ts";
import type { HealthUseCases } from "../../nodes/health/use-cases.ts";
import type { IdentityUseCases } from "../../nodes/tpm/use-cases.ts";
import type { ImageUseCases } from "../../nodes/image/use-cases.ts";
import type { JobRuleUseCases } from "../../workload/jobs/use-cases.ts";
import type { PowerUseCases } from "../../nodes/power/use-cases.ts";
import type { RolloutUseCases } from "../../nodes/rollouts/rollouts.ts";
import type { RotationUseCases } from "../../nodes/rotations/rotations.ts";
import type { SlurmUseCases } from "../../workload/slurm/use-cases.ts";

type Deps = {
  history: HistoryStore;
  jobRules: JobRuleUseCases;
  health: HealthUseCases;
  rollouts: RolloutUseCases;
  rotations: RotationUseCases;
  power: PowerUseCases;
  diskWipes: DiskWipeUseCases;
  identities: IdentityUseCases;
  slurm: SlurmUseCases;
  images: ImageUseCases;
};

type NodeResult = { name: string; error?: string };

/** The power requests of one user that share an entry. `sequence` resolves when that entry exists. */
type Series = { key: string; nodes: Map<string, NodeResult>; lastAtMs: number; sequence?: Promise<number> };

/** These errors mean that a use case has refused the request before it changed anything. */
const refusals: ReadonlySet<ErrorCode> = new Set(["invalid", "not-found", "conflict", "forbidden"]);

/** A series ends after a pause that is longer than the time limit of a BMC. */
const seriesPauseMs = 120_000;

/** The entry of a series is rewritten for each node, so it names fewer nodes than other entries do. */
const namesInSeries = 500;

/**
 * Runs the actions that change nodes or images but not the inventory, and records each in the history. Routes, the dashboard
 * and schedules call these methods instead of the use cases behind them.
 */
export class ActionUseCases {
  readonly #deps: Deps;
  readonly #seriesByUser = new Map<string, Series>();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Returns the latest actions with a sequence number below `before`, newest first. */
  list(limit: number, before?: number): Promise<ActionResponse[]> {
    return this.#deps.history.actions(limit, before);
  }

  /** Records an action, such as a build that a command has run by itself. */
  async record(report: ActionReport, author: Author): Promise<void> {
    this.#seriesByUser.delete(author.user);
    await this.#deps.history.addAction({ ...author, ...report, atMs: systemClock.nowMs() });
  }

  changeJobRules(request: requests.JobRulesRequest, author: Author): Promise<ChangeResponse> {
    const verb = jobRuleVerb(request.change);
    const { jobRules, rollouts } = this.#deps;
    const work = () =>
      request.change.kind === "cancel-reboot"
        ? rollouts.cancelReboots(request, author.user)
        : jobRules.change(request, author.user);
    return this.#run(`${verb} ${request.range}`, request, author, work, ({ changed, failed }) =>
      nodesReport(verb, [
        ...changed.map((name) => ({ name })),
        ...failed.map(({ name, message }) => ({ name, error: message })),
      ]),
    );
  }

  acceptHardware(request: requests.AcceptHardwareRequest, author: Author): Promise<ChangeResponse> {
    const verb = "accept the hardware of";
    const work = () => this.#deps.health.acceptHardware(request);
    return this.#run(`${verb} ${request.range}`, request, author, work, ({ changed }) =>
      nodesReport(
        verb,
        changed.map((name) => ({ name })),
      ),
    );
  }

  startRollout(request: requests.RolloutRequest, author: Author): Promise<RolloutStartResponse> {
    const what = `reboot ${request.range} in waves of ${request.batch}`;
    const work = () => this.#deps.rollouts.begin(request, author);
    return this.#run(
      what,
      request,
      author,
      work,
      ({ rollout }) => rollout && { summary: `start rollout ${rollout.number}: ${what}` },
    );
  }

  startRotation(request: RotationRequest, author: Author): Promise<RotationStartResponse> {
    const { secret, range, force = false } = request;
    const what = `the rotation of ${secretNames[secret]}${range === undefined ? "" : ` of ${range}`}`;
    const work = () => this.#deps.rotations.begin(request, author);
    return this.#run(`start ${what}`, request, author, work, ({ continues }) =>
      continues && !force ? undefined : { summary: `${force ? "force" : "start"} ${what}` },
    );
  }

  /** The CLI sends one request for each node, so consecutive requests of a user for the same action share one entry. */
  async changePower(
    request: requests.PowerRequest,
    author: Author,
    signal?: AbortSignal,
  ): Promise<PowerResponse> {
    const response = await this.#deps.power.change(request, author.user, signal);
    const nodes = response.nodes.filter(({ changed, error }) => changed || error !== undefined);
    if (request.dryRun !== true && nodes.length > 0)
      await this.#addToSeries(`power ${request.action}`, nodes, author).catch(keepResult);
    return response;
  }

  wipeDisks(request: requests.WipeDisksRequest, author: Author): Promise<WipeDisksResponse> {
    const what = `${request.cancel === true ? "cancel wiping" : "wipe"} disks of ${request.node}`;
    const work = () => this.#deps.diskWipes.request(request);
    return this.#run(what, request, author, work, ({ disks }) => ({
      summary: disks.length === 0 ? what : `${what}: ${disks.map(({ name }) => name).join(", ")}`,
    }));
  }

  enrolTpm(request: requests.EnrolTpmRequest, author: Author): Promise<ChangeResponse> {
    const { range, forget, fingerprint } = request;
    const verb = forget === true ? "forget the TPM of" : `enrol ${fingerprint ?? "the waiting TPM"} for`;
    const work = () => this.#deps.identities.enrol(request);
    return this.#run(`${verb} ${range}`, request, author, work, ({ changed }) =>
      nodesReport(
        verb,
        changed.map((name) => ({ name })),
      ),
    );
  }

  enableSlurm(request: EnableSlurmRequest, author: Author): Promise<SlurmChangeResponse> {
    const what = [
      `enable Slurm${request.range === undefined ? "" : ` on ${request.range}`}`,
      ...describeOptions(request),
    ].join(", ");
    return this.#run(what, request, author, () => this.#deps.slurm.enable(request, author));
  }

  disableSlurm(request: DisableSlurmRequest, author: Author): Promise<SlurmChangeResponse> {
    const what = `disable Slurm on ${request.range ?? "all"}`;
    return this.#run(what, request, author, () => this.#deps.slurm.disable(request, author));
  }

  promoteImage(request: requests.PromoteImageRequest, author: Author): Promise<ImageChangeResponse> {
    const work = () => this.#deps.images.promote(request);
    return this.#run(`promote ${request.reference}`, request, author, work, imageReport("promote"));
  }

  rollbackImage(request: requests.RollbackImageRequest, author: Author): Promise<ImageChangeResponse> {
    const work = () => this.#deps.images.rollback(request);
    return this.#run(`roll back ${request.name}`, request, author, work, imageReport("roll back"));
  }

  removeImage(request: requests.RemoveImageRequest, author: Author): Promise<ImageChangeResponse> {
    const work = () => this.#deps.images.remove(request);
    return this.#run(`remove ${request.reference}`, request, author, work, imageReport("remove"));
  }

  collectImages(request: requests.CollectImagesRequest, author: Author): Promise<ImageChangeResponse> {
    const work = () => this.#deps.images.collect(request);
    return this.#run("remove unused image versions", request, author, work, imageReport("remove"));
  }

  /** Runs `work`. `describe` returns undefined for a result that changed nothing. If `work` fails, `attempt` is recorded. */
  async #run<Result>(
    attempt: string,
    { dryRun }: { dryRun?: boolean },
    author: Author,
    work: () => Result | Promise<Result>,
    describe: (result: Result) => ActionReport | undefined = () => ({ summary: attempt }),
  ): Promise<Result> {
    if (dryRun === true) return await work();
    let report: ActionReport | undefined;
    try {
      const result = await work();
      report = describe(result);
      return result;
    } catch (error) {
      if (!(error instanceof AppError && refusals.has(error.code)))
        report = { summary: attempt, error: messageOf(error) };
      throw error;
    } finally {
      if (report !== undefined) await this.record(report, author).catch(keepResult);
    }
  }

  async #addToSeries(verb: string, nodes: readonly NodeResult[], author: Author): Promise<void> {
    const { history } = this.#deps;
    const [key, atMs] = [`${verb} ${author.command}`, monotonicClock.nowMs()];
    const open = this.#seriesByUser.get(author.user);
    const continues =
      open?.key === key &&
      atMs - open.lastAtMs < seriesPauseMs &&
      !nodes.some(({ name }) => open.nodes.has(name));
    const series: Series = continues ? open : { key, nodes: new Map(), lastAtMs: atMs };
    this.#seriesByUser.set(author.user, series);
    series.lastAtMs = atMs;
    for (const node of nodes) series.nodes.set(node.name, node);
    const report = nodesReport(verb, [...series.nodes.values()], namesInSeries);
    if (report === undefined) return;
    if (series.sequence !== undefined) return await history.updateAction(await series.sequence, report);
    series.sequence = history.addAction({ ...author, ...report, atMs: systemClock.nowMs() });
    // If the entry cannot be written, the next request of the series tries again.
    await series.sequence.catch(() => delete series.sequence);
  }
}

/** The action has happened, so its caller must get the result. `status` reports a database that cannot be written. */
function keepResult(): void {}

function jobRuleVerb(change: requests.JobRulesChange): string {
  if (change.kind === "limit") return `limit remote jobs to ${change.limit ?? "any number"} on`;
  if (change.kind === "cancel-reboot") return "cancel the reboot of";
  const verb = "fast" in change && change.fast ? "fast-reboot" : change.kind;
  return "now" in change && change.now ? `immediately ${verb}` : verb;
}

/** Describes an action on nodes, with the first of their errors. Returns undefined if there are no nodes. */
function nodesReport(verb: string, nodes: readonly NodeResult[], most?: number): ActionReport | undefined {
  if (nodes.length === 0) return undefined;
  const names = (some: readonly NodeResult[]): string =>
    namesText(
      some.map(({ name }) => name),
      most,
    );
  const summary = `${verb} ${names(nodes)}`;
  const [first, ...others] = nodes.filter(({ error }) => error !== undefined);
  if (first === undefined) return { summary };
  const also = others.length === 0 ? "" : `; also failed on ${names(others)}`;
  return { summary, error: `${first.name}: ${first.error}${also}` };
}

function imageReport(verb: string): (change: ImageChangeResponse) => ActionReport | undefined {
  return ({ changed, lines }) =>
    changed.length === 0 ? undefined : { summary: `${verb} ${lines.join(", ")}` };
}
