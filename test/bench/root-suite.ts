import { rootNames } from "./arguments.ts";
import { type BootCost, type LabNode, type RootName, withLabNode } from "./lab-boots.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { installRelease, release } from "./release.ts";
import { ours, type Row } from "./report.ts";

const directoryRoot = "a directory root";

const caseNames = {
  file: "one boot from the root file",
  disk: "one boot from a copy on the disk",
  directory: "one boot from the directory",
};

/**
 * Measures the real boots of a lab node that the head knows, with the root file and with a copy on the disk. They alternate with the
 * same boots under the last release. The directory root is booted only once, because the storm needs its recording.
 */
export async function rootSuite({ workplace, quick, ...chosen }: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  const { rounds = quick ? 1 : 3, roots = rootNames } = chosen;
  // The disk comes first, so that the boot that fills it is also the one from which the head learns the hardware.
  const compared = (["disk", "file"] as const).filter((root) => roots.includes(root));
  const add = (root: RootName, server: string, cost: BootCost): void => {
    const name = caseNames[root];
    measurements.add(`${name}, the NFS server`, server, "ms CPU", 1000 * cost.nfsCpuSeconds);
    measurements.add(`${name}, NFS requests for the root`, server, "requests", cost.nfsRequests);
    measurements.add(`${name}, sent by the head`, server, "MB", cost.sentBytes / 1e6);
    measurements.add(`${name}, power-on to up`, server, "s", cost.seconds);
  };
  const alternate = async (nodes: Record<string, LabNode>): Promise<void> => {
    workplace.say("root, a first boot that is not measured");
    await Promise.all(Object.values(nodes).map((node) => node.bootFirst(compared[0] ?? "file")));
    for (const root of compared)
      for (let round = 1; round <= rounds; round++)
        for (const [server, node] of Object.entries(nodes)) {
          workplace.say(`root, ${root}, round ${round} of ${rounds}: ${server}`);
          add(root, server, await node.boot(root));
        }
  };
  try {
    await withLabNode(workplace, async (node) => {
      if (compared.length > 0) {
        const earlier = await installRelease(workplace);
        await withLabNode(workplace, (rival) => alternate({ [ours]: node, [release.name]: rival }), earlier);
      }
      if (!roots.includes("directory")) return;
      workplace.say("root, directory");
      if (compared.length === 0) await node.bootFirst("directory");
      const cost = await node.boot("directory");
      if (compared.length === 0) add("directory", ours, cost);
      for (const root of compared) add(root, directoryRoot, cost);
    });
  } catch (error) {
    measurements.fail(ours, error);
  }
  return measurements.rows("root");
}
