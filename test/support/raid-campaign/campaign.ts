import { seededRandom } from "../general/seed.ts";
import type { StorageGuest } from "../storage/storage-guest.ts";
import { dispensable, pullDisk, repair, type Scene, steps } from "./faults.ts";
import { Judge } from "./judge.ts";
import { RaidNode, type Shape } from "./raid-node.ts";
import { SyncedData } from "./synced-data.ts";

/** md recomputes the parity of a narrow array at each write, so only the wide ones carry wrong parity forward. */
const shapes: Shape[] = [
  { level: 5, devices: 5 },
  { level: 1, devices: 2 },
  { level: 6, devices: 4 },
  { level: 10, devices: 4 },
  { level: 5, devices: 3 },
  { level: 1, devices: 3 },
  { level: 6, devices: 7 },
];

/**
 * Creates an array on used disks, and judges it after each generated step. The seed selects the array's shape and the steps, but
 * not the instant at which a power cut hits the kernel. Returns the kind of each fault, and the log.
 * @throws Error with the seed and the log after a violation
 */
export async function runSequence(guest: StorageGuest, seed: number, leastFaults: number) {
  const [faults, lines]: string[][] = [[], []];
  const shape = shapes.at(seed % shapes.length);
  const random = seededRandom(seed);
  const node = new RaidNode(guest, shape, (line) => lines.push(line));
  // The number of writes before a power cut varies, so they must not draw from the generator of the steps.
  const data = new SyncedData(guest, seededRandom(~seed));
  const judge = new Judge(node, data, shape);
  const record = (kind: string, detail?: string): void => {
    lines.push(`${faults.push(kind)}. ${kind}${detail === undefined ? "" : `: ${detail}`}`);
  };
  const scene: Scene = { shape, guest, node, data, judge, random, pulled: [], record };
  try {
    await node.install();
    await data.create((await guest.call("report")).arrays[0].bytes * 0.7);
    await judge.expectWorking();
    while (faults.length < leastFaults) {
      await runStep(scene);
      await judge.expectWorking();
    }
    await repair(scene);
    await judge.expectSound();
    // Stale copies show only when the data has to be read from them.
    await data.write(100);
    while (dispensable(scene).length > 0) {
      await pullDisk(scene);
      await judge.expectWorking();
    }
    return { faults, lines };
  } catch (error) {
    const title = `seed ${seed}, RAID ${shape.level} on ${shape.devices} disks: ${error.message}`;
    throw new Error([title, ...lines, await evidence(node).catch(() => "")].join("\n"), { cause: error });
  } finally {
    await guest.cutPower();
  }
}

async function runStep(scene: Scene): Promise<void> {
  const { action } = await scene.node.array();
  if (action !== "reshape") scene.node.isGrowing = false;
  const weights = steps.map(({ weight }) => weight(scene, action !== "idle"));
  let rest = scene.random() * weights.reduce((sum, weight) => sum + weight);
  await steps[weights.findIndex((weight) => (rest -= weight) < 0)].run(scene);
}

async function evidence(node: RaidNode): Promise<string> {
  const { output } = await node.guest.call(
    "sh",
    "cat /proc/mdstat; mdadm --examine /dev/sd*1 | grep -E '^/dev|State|Events|Role|Recovery|Reshape|present'; dmesg | grep -E 'md[:/0-9]' | grep -v I/O",
  );
  return [await node.errors(), JSON.stringify(await node.guest.call("serials")), output.slice(0, 6000)].join(
    "\n",
  );
}
