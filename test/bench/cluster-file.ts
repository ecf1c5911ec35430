import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { ipv4FromNumber, ipv4ToNumber, parseIpv4 } from "../../server/base/lib/ipv4.ts";
import { firstNodeMac, type Head, prepareHead } from "./head.ts";
import { writeImage } from "./image.ts";
import { loadHttp } from "./loads.ts";
import type { Bench, Measurements } from "./measuring.ts";
import { ours } from "./report.ts";
import { network, type Workplace } from "./workplace.ts";

const nodes = 1000;
const base = `http://${network.head}:8080`;
/** The rival is ourselves while nobody changes anything. */
const quiet = "itself, nobody planning";

/** What one round of sixteen overlays says (overlay-rounds-driver.ts). */
type Rounds = { p50Ms: number; p99Ms: number; maxMs: number; count: number };

/** A file of a thousand nodes, each an entry with settings of its own, planned and applied on a head that serves. */
export async function measureClusterFile(
  bench: Bench,
  measurements: Measurements,
  rounds: number,
): Promise<void> {
  const { workplace, loads } = bench;
  const head = await prepareHead(workplace, nodes, { boot: { concurrent: 100_000 } });
  writeImage(head.imageStore, { kernel: randomBytes(4096), initrd: randomBytes(4096) });
  const file = join(head.directory, "cluster.yaml");
  const running = await head.start();
  try {
    await apply(head, file, 0);
    await workplace.rack.exec(workplace.rack.client("load"), [
      process.execPath,
      join(import.meta.dirname, "boot-paths-driver.ts"),
      base,
      "16",
      head.directory,
    ]);
    const paths = join(head.directory, "overlays");
    const one = await loadHttp(workplace, running, loads, { port: 8080, paths, connections: 1, seconds: 1 });
    measurements.addWithGoal("1,000 nodes, one overlay, p50", "ms", one.p50Ms, 5);
    for (let round = 1; round <= rounds; round += 1) {
      workplace.say(`scale, a file of ${nodes} nodes, round ${round} of ${rounds}`);
      const before = await overlayRounds(
        workplace,
        paths,
        () => new Promise((resolve) => setTimeout(resolve, 5000)),
      );
      const during = await overlayRounds(workplace, paths, async () => {
        await apply(head, file, 2 * round);
      });
      const took = await apply(head, file, 2 * round + 1);
      measurements.addWithGoal("a file of 1,000 nodes, plan", "s", took.plan, 2);
      measurements.addWithGoal("a file of 1,000 nodes, apply", "s", took.apply, 2);
      for (const figure of ["p50Ms", "p99Ms"] as const) {
        const name = `16 overlays at once during plan and apply, ${figure.slice(0, 3)}`;
        measurements.add(name, ours, "ms", during[figure]);
        measurements.add(name, quiet, "ms", before[figure]);
      }
      measurements.add("longest wait for one of them", ours, "ms", during.maxMs);
      measurements.add("longest wait for one of them", quiet, "ms", before.maxMs);
    }
  } finally {
    await running.stop();
  }
}

/** A plan, and the same carried out, of a file in which every node has changed; seconds of each. */
async function apply(head: Head, file: string, round: number): Promise<{ plan: number; apply: number }> {
  writeFileSync(file, clusterText(round));
  const startedMs = performance.now();
  await head.provision("plan", file);
  const plannedMs = performance.now();
  await head.provision("apply", file, "--yes");
  const said = JSON.parse(await head.provision("list-nodes", "n000001", "--json")) as object;
  if (!JSON.stringify(said).includes(`round=${round}`)) throw new Error("the file was not applied");
  return { plan: (plannedMs - startedMs) / 1000, apply: (performance.now() - plannedMs) / 1000 };
}

function clusterText(round: number): string {
  const firstIp = parseIpv4(network.firstNode);
  if (firstIp === undefined) throw new Error("the address of the first node is invalid");
  const entry = (at: number): string => {
    const mac = (firstNodeMac + at).toString(16).padStart(12, "0").match(/../g) ?? [];
    return `  n${(at + 1).toString().padStart(6, "0")}:
    macs: ["${mac.join(":")}"]
    ip: ${ipv4FromNumber(ipv4ToNumber(firstIp) + at)}
    groups: [${at % 2 === 0 ? "even" : "odd"}]
    kernelArguments: [round=${round}]
    settings:
      disks: {first: {bus: scsi, count: 1}}
      filesystems: {/scratch: {on: {disk: first}, type: ext4, scratch: true}}
`;
  };
  return `version: 1
groups:
  base: {options: {ntp-servers: ${network.head}}, settings: {interfaces: {lan1: {card: onboard, port: 1}, lan2: {card: onboard, port: 2}}}}
  even: {groups: [base], settings: {bonds: {bond0: {mode: active-backup, ports: [lan1, lan2]}}}}
  odd: {groups: [base], settings: {files: {/etc/motd: {content: "odd\\n"}}}}
nodes:
${Array.from({ length: nodes }, (_, at) => entry(at)).join("")}`;
}

/** Sixteen nodes fetch their overlays at once, over and over, while something is done. */
async function overlayRounds(
  { rack }: Workplace,
  paths: string,
  during: () => Promise<void>,
): Promise<Rounds> {
  const driver = join(import.meta.dirname, "overlay-rounds-driver.ts");
  const child = rack.spawn(rack.client("load"), [process.execPath, driver, base, paths], { stdin: "pipe" });
  if (child.stdout === null || child.stdin === null) throw new Error("the driver has no pipes");
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  if ((await lines.next()).value !== "ready") throw new Error(`overlays: ${String((await child).stderr)}`);
  try {
    await during();
  } finally {
    child.stdin.end();
  }
  return JSON.parse(String((await lines.next()).value)) as Rounds;
}
