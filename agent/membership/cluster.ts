import { setTimeout as sleep } from "node:timers/promises";
import type { JobsReport, KnownLoad } from "../../common/contract.ts";
import type { RequestRates } from "../../common/request-rates.ts";
import { bootClockMs } from "../gossip/clock.ts";
import { ClusterMember, type MemberDeps } from "./cluster-member.ts";
import { LocalServer } from "../local/server.ts";
import type { Members } from "./members.ts";
import { Mesh } from "../peers/mesh.ts";

export type ClusterDeps = Pick<
  MemberDeps,
  "shared" | "askHead" | "readKernelFile" | "criuPaths" | "onJobStart" | "jobCpus" | "say"
> & {
  members: Members;
  /** The native program, which is mexecd by another name. */
  program: string;
  /** Where mexec finds the agent. */
  socket: string;
};

export type Cluster = {
  /** For the head; undefined until this machine has joined. */
  jobs: () => JobsReport | undefined;
  /** Returns the time since the last job that needed this agent, or 0 while there is one. */
  idleMs: () => number;
  /** On the head: stores the request rates of the backend nodes, and returns their load. */
  exchangeRates: (rates: RequestRates) => readonly KnownLoad[];
  /** `leaving`: the machine goes down, and the others are notified. Every job ends. */
  stop: (options: { leaving: boolean }) => Promise<void>;
};

/**
 * Starts this machine's cluster services: load gossip, job submission and job execution. They begin once the
 * member list and this member's certificate are available. A failure in one service is logged and does not stop
 * the others.
 */
export function startCluster(deps: ClusterDeps): Cluster {
  const { members, program, socket, jobCpus, say } = deps;
  const mesh = new Mesh({ members, say, nowMs: bootClockMs });
  const stop = new AbortController();
  const local = new LocalServer({
    program,
    socket,
    jobCpus,
    say,
    sleep: (ms, signal) => sleep(ms, undefined, { signal }),
  });
  let member: ClusterMember | undefined;
  let localEnded = Promise.resolve();
  const begin = (): void => {
    if (member !== undefined || members.own === undefined || members.current === undefined) return;
    member = new ClusterMember({ ...deps, own: members.own, local, peers: mesh });
    mesh.start();
    localEnded = local.run(stop.signal);
  };
  const unsubscribe = members.onChange(begin);
  begin();
  return {
    jobs: () => member?.jobs(),
    idleMs: () => member?.idleMs() ?? Infinity,
    exchangeRates: (rates) => member?.exchangeRates(rates) ?? [],
    stop: async ({ leaving }) => {
      unsubscribe();
      member?.stop({ leaving });
      stop.abort();
      mesh.stop();
      await localEnded;
      await member?.records.close({ leaving });
    },
  };
}
