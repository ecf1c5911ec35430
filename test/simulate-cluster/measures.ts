import type { SimulatedCluster } from "./cluster.ts";

export type AgeFigures = {
  meanMs: number;
  p99Ms: number;
  /** Of the oldest entry, over members. */ meanMaxMs: number;
  /** Of the freshest hundred. */ freshestMs: number;
  /** Of the members that each knows of itself not at all. */ unknown: number;
};

/** How old what members know of one another is: `rounds` looks, `apartMs` from each other, at some of them. */
export function measureAges(
  cluster: SimulatedCluster,
  { rounds, apartMs, observers = 200 }: { rounds: number; apartMs: number; observers?: number },
): AgeFigures {
  const ages: number[] = [];
  const oldest: number[] = [];
  const freshest: number[] = [];
  let unknown = 0;
  for (let round = 0; round < rounds; round += 1) {
    cluster.runFor(apartMs);
    const running = cluster.running;
    const step = Math.max(1, Math.floor(running.length / observers));
    for (let index = round % step; index < running.length; index += step) {
      const id = running[index] ?? 0;
      const own = cluster
        .table(id)
        .entries(cluster.nowOf(id))
        .filter((entry) => entry.id !== id)
        .map(({ ageMs }) => ageMs)
        .toSorted((one, other) => one - other);
      for (const age of own) ages.push(age);
      oldest.push(own.at(-1) ?? 0);
      freshest.push(mean(own.slice(0, 100)));
      unknown += running.length - 1 - own.length;
    }
  }
  const sorted = Float64Array.from(ages).toSorted();
  return {
    meanMs: mean(ages),
    p99Ms: sorted[Math.floor(sorted.length * 0.99)] ?? 0,
    meanMaxMs: mean(oldest),
    freshestMs: mean(freshest),
    unknown: unknown / oldest.length,
  };
}

/** Bytes a second that one member sends, over so long a time. */
export function measureTraffic(cluster: SimulatedCluster, ids: readonly number[], forMs: number): number {
  const sent = (): number => ids.reduce((sum, id) => sum + cluster.traffic(id).bytes, 0);
  const before = sent();
  cluster.runFor(forMs);
  return (sent() - before) / ids.length / (forMs / 1000);
}

/** Until all that run call a member dead that lost its power now; undefined: they do not within the limit. */
export function measureDeath(cluster: SimulatedCluster, id: number, limitMs: number): number | undefined {
  const startMs = cluster.nowMs;
  cluster.kill(id);
  while (cluster.nowMs - startMs < limitMs) {
    cluster.runFor(50);
    if (cluster.running.every((other) => cluster.state(other, id) === "dead")) return cluster.nowMs - startMs;
  }
  return undefined;
}

/**
 * Times that somebody calls a member dead although all run, each kept from its processor every second for a time of its own: a fifth of a second in the
 * mean, two seconds at most, as by a scheduler that has more to do than it can.
 */
export function measureFalseDeaths(cluster: SimulatedCluster, forMs: number): number {
  let deaths = 0;
  for (let second = 0; second < forMs / 1000; second += 1) {
    for (const id of cluster.ids) cluster.sleep(id, Math.min(2000, -Math.log(1 - cluster.chance()) * 200));
    cluster.runFor(1000);
    for (const id of cluster.ids)
      deaths += cluster.ids.filter((other) => cluster.state(id, other) === "dead").length;
  }
  return deaths;
}

function mean(values: readonly number[]): number {
  return values.length === 0 ? 0 : values.reduce((sum, value) => sum + value, 0) / values.length;
}
