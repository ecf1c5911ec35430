import type { Peer } from "./membership.ts";

/** How gossip goes in a cluster of some size: what the simulator was asked for (test/simulate-cluster). */
export type Plan = {
  /** Between two rounds of messages. */
  periodMs: number;
  /** Number of members sent to in each round. */
  fanout: number;
  /** Number of most recent entries to send, as far as they fit into a message. */
  window: number;
  /** Entries of other members that a table keeps; of more, the oldest go. */
  tableLimit: number;
  /** Interval at which each member reports directly to every head; 0: heads receive ordinary gossip only. */
  headEveryMs: number;
  /** Whether it watches for deaths: where what members hear of each other may be old, only the heads do, which hear of everybody directly. */
  watches: boolean;
  /** A member that is silent for this long is suspected and probed. */
  suspectAfterMs: number;
  /** Time a suspect has to respond: `least` when other members confirm the suspicion, `most` when none does. */
  deadAfterMs: { least: number; most: number };
};

/** What arrives waits so long at most until a member takes it in, and answers; every period is a multiple of it. */
export const listenEveryMs = 250;

/** As many as one message holds: all of them are sent in every message. */
const smallCluster = 48;
/** As many as every member keeps in its table. */
const largeCluster = 2000;

/** For `members`, heads counted, as seen by a member of this role. */
export function planFor(members: number, role: Peer["role"]): Plan {
  if (members <= smallCluster) {
    return {
      periodMs: 250,
      fanout: 2,
      window: smallCluster,
      tableLimit: Infinity,
      headEveryMs: 0,
      watches: true,
      suspectAfterMs: 2250,
      deadAfterMs: { least: 1250, most: 2250 },
    };
  }
  return {
    periodMs: members <= largeCluster ? 500 : 1000,
    fanout: 4,
    window: members <= largeCluster ? 128 : smallCluster,
    tableLimit: members <= largeCluster || role === "head" ? Infinity : 256,
    headEveryMs: 1000,
    watches: role === "head",
    suspectAfterMs: 5000,
    deadAfterMs: { least: 3000, most: 4000 },
  };
}
