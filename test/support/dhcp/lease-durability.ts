import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { LeaseLog } from "../../../server/state/store/leases/lease-log.ts";
import { silentLog } from "../../../server/base/lib/log.ts";
import type { Ipv4 } from "../../../server/base/lib/ipv4.ts";
import type { Lease } from "../../../server/state/model/node.ts";
import type { Acknowledged, DhcpLoadReport } from "./dhcp-load.ts";
import type { DhcpLoadArguments, DhcpLoadLine } from "./dhcp-load-driver.ts";
import { createHeadProcess, type HeadProcess } from "../head/head-process.ts";
import { createRack, type Rack } from "../network/netns.ts";
import { seededRandom } from "../general/seed.ts";
import { temporaryDirectory } from "../general/temporary.ts";
import { until } from "../general/until.ts";

const exchangesPerSecond = 5000;
/** The head is killed after a random number of ACKs in this range. */
const acksPerLife = { least: 500, most: 4000 };
/** More than are served in one life of the head, so that each kill meets new clients and, later on, returning ones. */
const clients = 20_000;
/** A reply that the head sent before it was killed still has to be read by its client. */
const lateMs = 100;
/** The head derives its time from a monotonic clock, which can differ a little from the system clock. */
const clockSlackMs = 1000;
export const way = { device: "eth0", relay: "10.77.0.2" as Ipv4, server: "10.77.0.1" as Ipv4 };

/** What the clients were told, over all lives of the head. */
export class Acknowledgements {
  readonly byIp = new Map<string, Acknowledged>();
  readonly #child: ReturnType<Rack["spawn"]>;
  readonly ready: Promise<void>;
  readonly report: Promise<DhcpLoadReport>;
  count = 0;

  constructor(rack: Rack, given: DhcpLoadArguments) {
    const driver = join(import.meta.dirname, "dhcp-load-driver.ts");
    const host = rack.client("relay");
    this.#child = rack.spawn(host, [process.execPath, driver, JSON.stringify(given)], { buffer: false });
    const ready = Promise.withResolvers<void>();
    const report = Promise.withResolvers<DhcpLoadReport>();
    this.ready = ready.promise;
    this.report = report.promise;
    if (this.#child.stdout === null) throw new Error("the clients have no output");
    createInterface({ input: this.#child.stdout }).on("line", (text) => {
      const line = JSON.parse(text) as DhcpLoadLine;
      if ("ready" in line) ready.resolve();
      else if ("report" in line) report.resolve(line.report);
      else for (const ack of line.acknowledged) this.#take(ack);
    });
  }

  stop(): void {
    this.#child.kill("SIGTERM");
  }

  /** No lease runs out or is given back in this test: an address belongs to the first client that got it. */
  #take(ack: Acknowledged): void {
    const earlier = this.byIp.get(ack.ip);
    if (earlier !== undefined && earlier.mac !== ack.mac) {
      throw new Error(`${ack.ip} was given to ${earlier.mac} and to ${ack.mac}`);
    }
    this.byIp.set(ack.ip, ack);
    this.count += 1;
  }
}

export async function rackWithHead(t: TestContext): Promise<{ rack: Rack; head: HeadProcess }> {
  const rack = await createRack({
    clients: [{ name: "relay", address: "10.77.0.2/16" }],
    networks: [{ name: "br0", address: "10.77.0.1/16" }],
  });
  const head = createHeadProcess(rack, temporaryDirectory(t), {
    subnet: "10.77.0.0/16",
    pool: "10.77.16.0-10.77.255.250",
    nfsBackend: "none",
  });
  t.after(async () => {
    await head.stop("SIGKILL");
    await rack.dispose();
  });
  return { rack, head };
}

/** What is on the disk of a head that does not run. */
export async function leasesOnDisk(head: HeadProcess): Promise<ReadonlyMap<string, Lease>> {
  const leases = await new LeaseLog(join(head.directory, "state"), silentLog).loadLeases();
  return new Map(leases.map((lease) => [lease.ip, lease]));
}

/** Those of the acknowledged leases that a head could not know of after its restart. */
export function lost(acknowledged: Iterable<Acknowledged>, disk: ReadonlyMap<string, Lease>): string[] {
  return [...acknowledged].flatMap((ack) => {
    const lease = disk.get(ack.ip);
    const isThere =
      lease?.mac === ack.mac &&
      lease.state === "bound" &&
      // On a busy machine, an ACK can arrive seconds after the head granted the lease.
      lease.expiresAtMs > ack.discoverAtMs + ack.leaseSeconds * 1000 - clockSlackMs;
    return isThere ? [] : [`${ack.ip} of ${ack.mac}: ${JSON.stringify(lease)}`];
  });
}

/** Kills a head under load `kills` times, and checks each time that every acknowledged lease is on disk. */
export async function killUnderLoad(t: TestContext, kills: number): Promise<void> {
  const { rack, head } = await rackWithHead(t);
  await head.start();
  const seen = new Acknowledgements(rack, { ...way, exchangesPerSecond, clients });
  await seen.ready;
  const random = seededRandom();
  for (let kill = 1; kill <= kills; kill += 1) {
    const wanted = seen.count + acksPerLife.least + random() * (acksPerLife.most - acksPerLife.least);
    await until(`the ACKs before kill ${kill}`, () => seen.count >= wanted);
    await head.stop("SIGKILL");
    await delay(lateMs);
    const disk = await leasesOnDisk(head);
    assert.deepEqual(lost(seen.byIp.values(), disk).slice(0, 5), [], `after kill ${kill}`);
    // With one core the head waits for the disk in another way (store/disk-sync.ts): every other life is such a one.
    await head.start(kill % 2 === 0 ? {} : { core: 0 });
  }
  seen.stop();
  const report = await seen.report;
  await head.stop();
  assert.deepEqual(lost(seen.byIp.values(), await leasesOnDisk(head)).slice(0, 5), []);
  t.diagnostic(
    `${seen.count} ACKs for ${seen.byIp.size} addresses over ${kills} kills; ${JSON.stringify(report)}`,
  );
}
