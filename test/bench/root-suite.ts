import { rootNames } from "./arguments.ts";
import { type BootCost, type RootName, withLabNode } from "./lab-boots.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ours, type Row } from "./report.ts";

const rival = "a directory root";

/** Measures what one real boot of a lab node costs the head, with the root file and with a copy on the disk, against the directory root. */
export async function rootSuite({ workplace, quick, ...chosen }: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  const { rounds = quick ? 1 : 3, roots = rootNames } = chosen;
  const costs = new Map<RootName, BootCost[]>(roots.map((root) => [root, []]));
  // The boots from the disk come last, because their storage settings would slow the others.
  const onNfs = roots.filter((root) => root !== "disk");
  const onDisk = roots.filter((root) => root === "disk");
  const boots = [onNfs, onDisk].flatMap((group) => Array.from({ length: rounds }, () => group).flat());
  try {
    await withLabNode(workplace, async (node) => {
      for (const [index, root] of boots.entries()) {
        workplace.say(`root, boot ${index + 1} of ${boots.length} (${root})`);
        costs.get(root)?.push(await node.boot(root));
      }
    });
  } catch (error) {
    measurements.fail(ours, error);
  }
  const add = (name: string, server: string, root: RootName): void => {
    for (const { nfsCpuSeconds, nfsRequests, sentBytes, seconds } of costs.get(root) ?? []) {
      measurements.add(`${name}, the NFS server`, server, "ms CPU", 1000 * nfsCpuSeconds);
      measurements.add(`${name}, NFS requests for the root`, server, "requests", nfsRequests);
      measurements.add(`${name}, sent by the head`, server, "MB", sentBytes / 1e6);
      measurements.add(`${name}, power-on to up`, server, "s", seconds);
    }
  };
  for (const root of roots.filter((each) => each !== "directory")) {
    const name = root === "file" ? "one boot from the root file" : "one boot from a copy on the disk";
    add(name, ours, root);
    add(name, rival, "directory");
  }
  if (roots.every((root) => root === "directory")) add("one boot from the directory", ours, "directory");
  return measurements.rows("root");
}
