import { frame } from "../local/frames.ts";
import type { LocalServer } from "../local/server.ts";
import type { Member } from "../../../common/membership.ts";
import type { Peers } from "../peers/channel.ts";
import { bootClockMs } from "../gossip/clock.ts";
import type { AskHead, ExportedDirectory } from "../../interface.ts";
import { listEnded } from "../records/ended.ts";
import { JobLedger } from "../records/ledger.ts";
import { RecordSearch } from "../records/search.ts";
import { waitForJobs } from "../records/wait.ts";
import { PathComparison } from "../shared/path-comparison.ts";
import { SharedDirectories } from "../shared/shared-directories.ts";
import { Admission } from "./admission.ts";
import { JobConfirmation } from "./confirmation.ts";
import type { DetachedDeps } from "./detached-job.ts";
import { runEverywhere } from "./everywhere.ts";
import { JobHome } from "./home.ts";
import type { Placer } from "./placer.ts";
import type { HeldPlace } from "./held-place.ts";
import { type HostDeps, JobHost } from "./host.ts";
import { JobIds } from "./job-ids.ts";
import { JobKilling } from "./killing.ts";
import { JobListing } from "./listing.ts";
import { LostLines } from "./lost-lines.ts";
import type { LazyMigration, Sharing } from "./migration.ts";
import { comparePaths, listShared } from "./path-requests.ts";
import { readProcess } from "./processes.ts";
import { inSharedDirectory } from "./shared-placement.ts";
import { SubmittedJobs } from "./submitted.ts";
import { followList, type ListCluster } from "./task-lists.ts";

export type ServeJobsDeps = {
  /** Returns this machine's name in the member list, which can change while it runs. */
  node: () => string;
  /** Returns this machine's entry in the member list. */
  own?: () => Member | undefined;
  local: LocalServer;
  peers: Peers;
  /** Everybody in the cluster, as far as they are not known to be dead. */
  members: () => readonly Member[];
  /** Includes the members that are down. */
  allMembers: () => readonly Member[];
  load: ListCluster["load"];
  place: Placer;
  /** What a job of this command took at most, in MiB. */
  learn: (uid: number, command: string, peakMiB: number) => void;
  /** The place promised to a job that has come from a member; undefined: there is none (any more). */
  claim: (reservation: number, from: number) => HeldPlace | undefined;
  hold: HostDeps["hold"];
  /** The number of this boot, from the certificate. */
  boot: number;
  /** Why jobs of this user are not run here; undefined: they are. */
  refusal: (uid: number) => string | undefined;
  onJobStart?: HostDeps["onJobStart"];
  askHead?: AskHead | undefined;
  /** The directories that this machine exports to others. */
  shared: readonly ExportedDirectory[];
  userName: (uid: number) => string;
  sleep: (ms: number) => Promise<unknown>;
  /** Unix time. */
  nowMs: () => number;
  say: (line: string) => void;
  migration: (placement: Sharing & { place: Placer; detached: DetachedDeps }) => LazyMigration;
};

/** Serves mexec, mps and mkill: handles jobs submitted on this machine and jobs sent here by other nodes. */
export function serveJobs(deps: ServeJobsDeps): {
  host: JobHost;
  submitted: SubmittedJobs;
  admission: Admission;
  killing: JobKilling;
  ledger: JobLedger;
} {
  const { node, local, peers, members, allMembers, learn, say, nowMs, sleep } = deps;
  const shared = new SharedDirectories({ peers, exported: deps.shared, say });
  const comparison = new PathComparison({ peers, shared });
  const file = `${local.socket}.records`;
  const ledger = new JobLedger({ file, node, userName: deps.userName, nowMs: bootClockMs, say });
  const ids = new JobIds(`${local.socket}.ids`, deps.boot);
  const detached: DetachedDeps = { node, ledger, whenReady: () => local.whenReady() };
  const search = new RecordSearch({ ...deps, ledger, ledgerNowMs: bootClockMs });
  const lostLines = new LostLines({ ...detached, search, sleep, isShared: (path) => shared.isShared(path) });
  const submitted = new SubmittedJobs({
    node,
    nextId: () => ids.next(node()),
    ledger,
    confirmation: new JobConfirmation({ peers, ledger, allMembers, claim: deps.claim, nowMs: bootClockMs }),
    onOutOfSight: (job) => lostLines.add(job),
    hold: deps.hold,
    shelter: (pid) => local.native?.shelter(pid),
    userName: deps.userName,
    nowMs,
  });
  const place = submitted.tracking(
    inSharedDirectory(deps.place, { node, shared, comparison, allMembers, load: deps.load }),
  );
  const host = new JobHost({
    ...detached,
    hold: deps.hold,
    native: () => local.native,
    claim: deps.claim,
    refusal: deps.refusal,
    onJobStart: deps.onJobStart,
    userName: deps.userName,
    nowMs,
    say,
  });
  ledger.recover((job, resume, state) => host.recover(job, resume) || submitted.recover(job, resume, state));
  const migration = deps.migration({
    detached,
    place,
    isShared: (path) => shared.isShared(path),
    isSharedWith: (member, path) => shared.isSharedWith(member, path),
    comparison,
  });
  const home = new JobHome({
    node,
    host,
    peers,
    place,
    learn,
    members,
    allMembers,
    isShared: (directory) => shared.isShared(directory),
    submitted,
    migration,
  });
  const listing = new JobListing({
    node,
    host,
    submitted,
    migration,
    peers,
    members,
    allMembers,
    nowMs,
  });
  const killing = new JobKilling({ node, host, submitted, migration, peers, members, ledger }, listing);
  peers.handle("job", (channel, hello, from) => host.take(channel, hello, from));
  const admission = new Admission({
    own: deps.own ?? (() => undefined),
    workOf: (pid) => submitted.workOf(pid),
  });
  local.handle("run", (connection, words) => {
    if (!admission.admits(connection, words)) return;
    home.run(
      connection,
      { ...words, isNested: admission.isNested(connection, words) },
      (client, request, selection, job) => {
        void runEverywhere(home, place, client, { request, selection, job });
      },
    );
  });
  const cluster: ListCluster = {
    known: () => ({ home: node(), live: members(), all: allMembers() }),
    load: deps.load,
    hasRunHere: (id) => ledger.ticket(id)?.nodes.includes(node()) === true,
    isShared: (directory) => shared.isShared(directory),
  };
  local.handle("list", (connection, request) => {
    if (admission.admits(connection, request)) followList(connection, request, cluster, submitted);
  });
  local.handle("shared", (connection) => listShared(connection, shared));
  local.handle("compare", (connection, request) =>
    comparePaths(connection, request, { comparison, allMembers }),
  );
  local.handle("job-id", (connection, { output }) => {
    const isShared = typeof output === "string" && shared.isShared(output);
    connection.send(frame.text, `${submitted.promiseId(connection)} ${Number(isShared)}`);
    connection.send(frame.done, Uint8Array.of(0));
    connection.hangUp();
  });
  local.handle("end", (connection, request) => submitted.report(connection, request));
  local.handle("jobs", (connection, request) => listing.list(connection, request));
  local.handle("kill", (connection, request) => killing.kill(connection, request));
  local.handle("kill-mine", (connection, request) => killing.killMine(connection, request));
  local.handle("ended", (connection, request) => listEnded(connection, request, search));
  local.handle("wait", (connection, request) =>
    waitForJobs(connection, request, {
      search,
      ledger,
      sessionOf: (pid) => readProcess(pid)?.session,
      sleep,
    }),
  );
  peers.handle("migration", (channel, hello, from) => migration.load().take(channel, hello, from));
  // A search for a job asks every node, and must not make them all load the code.
  peers.handle("migration-request", (channel, hello) => {
    const loaded = migration.loaded();
    if (loaded === undefined) channel.end();
    else loaded.answer(channel, hello);
  });
  local.handle("migrate", (connection, request) => migration.load().migrate(connection, request));
  return { admission, killing, host, submitted, ledger };
}
