import { checkOut } from "../support/release-checkout.ts";
import { keaServer } from "./dhcp-servers.ts";
import { firstPoolMac, prepareHead, thisCheckout } from "./head.ts";
import { loadDhcp } from "./loads.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ours, type Row } from "./report.ts";
import { simulatedDisk, syncName, thisDisk } from "./simulated-disk.ts";
import { network, type RunningServer } from "./workplace.ts";

const release = { commit: "6fbfaa9", name: "release 0.2.0" };
const syncTimes = [thisDisk, 4];
const atOnce = 256;

/** A site meets only the beginning of the measured time, so these numbers of clients have figures of their own. */
const firstClients = [2000, 10_000];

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
  const heads = async (name: string, checkout: string): Promise<Subject[]> => {
    const head = await prepareHead(workplace, 0, { pool: `${pool.from}-${pool.to}` }, undefined, checkout);
    return syncTimes.map((ms) => ({
      name,
      syncTimes: [ms],
      start: () => {
        disk.setSyncTime(ms);
        return head.start(disk.variables);
      },
    }));
  };
  const makers: Record<string, () => Promise<Subject[]>> = {
    [ours]: () => heads(ours, thisCheckout),
    [release.name]: async () => {
      const checkout = workplace.scratch("release");
      await checkOut(release.commit, checkout);
      return await heads(release.name, checkout);
    },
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
  const total = { started: 0, finished: 0, seconds: 0 };
  /** Continues the load until `upTo` clients have come in all, or for `limit` seconds. */
  const continueLoad = async (upTo: number, limit: number): Promise<void> => {
    const load = { mode: "closed", pace: atOnce, firstMac: firstPoolMac, clients, seconds: limit } as const;
    const result = await loadDhcp(workplace, running, loads, {
      ...load,
      start: total.started,
      most: upTo - total.started,
    });
    total.started += result.started;
    total.finished += result.finished;
    total.seconds += result.wholeSeconds;
  };
  const addRate = (span: string): void => {
    for (const ms of subject.syncTimes) {
      const name = `new clients, ${atOnce} at a time, ${syncName(ms)}, ${span}`;
      measurements.add(name, subject.name, "exchanges/s", total.finished / total.seconds);
    }
  };
  try {
    for (const count of firstClients) {
      await continueLoad(count, 60);
      if (total.finished < count)
        throw new Error(`only ${total.finished} of ${count} clients got an address`);
      addRate(`the first ${count.toLocaleString("en")}`);
    }
    if (total.seconds < seconds) await continueLoad(clients, seconds - total.seconds);
    addRate(`the first ${seconds} s`);
  } finally {
    await running.stop();
  }
}
