import { keaServer } from "./dhcp-servers.ts";
import { firstPoolMac, prepareHead } from "./head.ts";
import { loadDhcp } from "./loads.ts";
import type { Bench, Measurements } from "./measuring.ts";
import { ours } from "./report.ts";
import { simulatedDisk, syncName, thisDisk } from "./simulated-disk.ts";
import type { RunningServer } from "./workplace.ts";

/** The time of one sync in ms. */
const syncTimes = [thisDisk, 0, 1, 3, 10];

const clientsEach = 10_000;

const nameOf = (ms: number): string => `60k pool, new clients, ${syncName(ms)}`;

/** Measures how the rate of new clients, 128 at a time, depends on the disk. Kea does not sync, so it has one figure for each round. */
export async function measureSyncTimes(bench: Bench, measurements: Measurements): Promise<void> {
  const { workplace, rivals, loads, quick } = bench;
  const disk = await simulatedDisk(workplace);
  const [head, kea] = [await prepareHead(workplace, 0), await keaServer(workplace, rivals, 0)];
  const load = { mode: "closed", pace: 128, seconds: 2, firstMac: firstPoolMac } as const;
  const warmUp = (running: RunningServer) =>
    loadDhcp(workplace, running, loads, { ...load, clients: clientsEach });
  const rateOf = async (running: RunningServer, step: number): Promise<number> => {
    const clients = { clients: 60_000, start: (step + 1) * clientsEach, most: clientsEach };
    const { finished, wholeSeconds } = await loadDhcp(workplace, running, loads, { ...load, ...clients });
    return finished / wholeSeconds;
  };
  for (let round = 1; round <= (quick ? 1 : 3); round += 1) {
    workplace.say(`dhcp, by the time of a sync, round ${round}`);
    const own = await head.start(disk.variables);
    try {
      for (const [step, ms] of syncTimes.entries()) {
        disk.setSyncTime(ms);
        if (step === 0) await warmUp(own);
        measurements.add(nameOf(ms), ours, "exchanges/s", await rateOf(own, step));
      }
    } finally {
      await own.stop();
    }
    const rival = await kea.start();
    try {
      await warmUp(rival);
      const rate = await rateOf(rival, 0);
      for (const ms of syncTimes) measurements.add(nameOf(ms), kea.name, "exchanges/s", rate);
    } finally {
      await rival.stop();
    }
  }
}
