import { keaServer } from "./dhcp-servers.ts";
import { firstPoolMac, prepareHead } from "./head.ts";
import { loadDhcp } from "./loads.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ours, type Row } from "./report.ts";
import { simulatedDisk, syncName, thisDisk } from "./simulated-disk.ts";
import { network, type RunningServer } from "./workplace.ts";

const syncTimes = [thisDisk, 4];
const atOnce = 256;

/** The rest of the subnet has addresses for 30,000 new clients a second. */
const pool = { from: network.pool.from, to: "10.71.255.254" };
const clients = 450_000;

/** `syncTimes` are those for which the server's figures count. */
type Subject = { name: string; syncTimes: readonly number[]; start: () => Promise<RunningServer> };

/** Measures the rate of new DHCP clients from the moment at which a server is ready, without leases and without a warm-up. */
export async function dhcpStartSuite(bench: Bench): Promise<Row[]> {
  const { workplace, quick, rounds = quick ? 1 : 3 } = bench;
  const measurements = new Measurements();
  const subjects = await prepareSubjects(bench, measurements);
  for (let round = 1; round <= rounds; round += 1)
    for (const subject of subjects) {
      workplace.say(
        `dhcp-start, round ${round} of ${rounds}: ${subject.name}, ${subject.syncTimes.map(syncName).join(" and ")}`,
      );
      await measure(bench, subject, measurements).catch((error: unknown) =>
        measurements.fail(subject.name, error),
      );
    }
  return measurements.rows("dhcp-start");
}

async function prepareSubjects({ workplace, rivals }: Bench, measurements: Measurements): Promise<Subject[]> {
  const disk = await simulatedDisk(workplace);
  const heads = async (): Promise<Subject[]> => {
    const head = await prepareHead(workplace, 0, { pool: `${pool.from}-${pool.to}` });
    return syncTimes.map((ms) => ({
      name: ours,
      syncTimes: [ms],
      start: () => {
        disk.setSyncTime(ms);
        return head.start(disk.variables);
      },
    }));
  };
  const makers: Record<string, () => Promise<Subject[]>> = {
    [ours]: heads,
    // Kea never syncs, so one run counts for every disk.
    Kea: async () => [{ ...(await keaServer(workplace, rivals, 0, pool)), syncTimes }],
  };
  const subjects: Subject[] = [];
  for (const [name, make] of Object.entries(makers))
    await make().then(
      (made) => subjects.push(...made),
      (error: unknown) => measurements.fail(name, error),
    );
  return subjects;
}

async function measure(
  { workplace, loads, quick }: Bench,
  subject: Subject,
  measurements: Measurements,
): Promise<void> {
  const seconds = quick ? 3 : 15;
  const running = await subject.start();
  try {
    const load = { mode: "closed", pace: atOnce, firstMac: firstPoolMac, clients, seconds } as const;
    const result = await loadDhcp(workplace, running, loads, { ...load, most: clients });
    // The time for which the last lost requests wait would count against a server that drops some.
    const rate = result.inTime / result.seconds;
    for (const ms of subject.syncTimes) {
      const name = `new clients, ${atOnce} at a time, ${syncName(ms)}, the first ${seconds} s`;
      measurements.add(name, subject.name, "exchanges/s", rate);
    }
  } finally {
    await running.stop();
  }
}
