import { existsSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import type { ImageVersion } from "../../server/state/model/image.ts";
import { type BootLab, checkout, command, eventually } from "../support/lab/boot-lab.ts";
import { storeOnBase } from "../support/images/private-store.ts";
import { recordingsOf, saveBoot } from "./boot-recordings.ts";
import { benchImage, withLabNode } from "./lab-boots.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ours, type Row } from "./report.ts";
import { prepareWithRoots } from "./storm-material.ts";
import { oursAlone, warewulfSite } from "./storm-sites.ts";
import { measureStormAtTenGigabits } from "./storm-steps.ts";
import type { Workplace } from "./workplace.ts";

const site = join(checkout, "examples/site");

/** Measures the boot storm of the example site's compute nodes on a head with a link of 10 Gb/s, beside the way in which Warewulf boots. */
export async function siteStormSuite(bench: Bench): Promise<Row[]> {
  const { workplace, quick, machines = quick ? 50 : 300, rounds = quick ? 1 : 3 } = bench;
  const name = `${machines} machines of the example site at 10 Gb/s`;
  const measurements = new Measurements();
  try {
    workplace.say("storm, building the example site's image unless it is up to date");
    const build = '"$4" build-image site --definition "$5" --image-store "$1"';
    const store = await storeOnBase("example-site", build, command, join(site, "images.d/site"));
    const image = benchImage("site", store);
    const { file, handleKey } = recordingsOf(workplace, image);
    if (!existsSync(file)) await recordBoot(workplace, store, image);
    const material = await prepareWithRoots(bench, machines, { store, image, handleKey });
    const sites = [oursAlone(material, file), await warewulfSite(bench, material, image)];
    await measureStormAtTenGigabits(bench, { name, material, sites, rounds }, measurements);
  } catch (error) {
    measurements.fail(ours, error, name);
  }
  return measurements.rows("site-storm");
}

/** Records a compute node's second boot, because the storm's machines are known nodes with small initrds and formatted disks. */
async function recordBoot(workplace: Workplace, store: string, image: ImageVersion): Promise<void> {
  const plan = { store, machine: [site, "--nodes", "n001"], services: { respond, verify } };
  await withLabNode(workplace, plan, async (node) => {
    workplace.say("storm, a compute node's first boot, which is not recorded");
    await node.bootFirst("file");
    workplace.say("storm, recording a compute node's boot");
    saveBoot(workplace, image, "file", await node.boot("file"));
  });
}

/** Connects to slurmd, and fetches the metrics of node_exporter as Prometheus would. */
async function respond({ nodeOf, paths }: BootLab, node: string): Promise<boolean> {
  const { ip } = await nodeOf(node);
  const probe = `: </dev/tcp/${ip}/6818 && curl --silent --fail --noproxy '*' --max-time 60 http://${ip}:9100/metrics`;
  const { failed } = await execa("ip", ["netns", "exec", paths.namespace, "bash", "-c", probe], {
    reject: false,
  });
  return !failed;
}

async function verify({ on }: BootLab, node: string): Promise<void> {
  const states = (): Promise<string> =>
    on(
      node,
      `systemctl is-system-running; systemctl is-active site-setup; sinfo -h -n ${node} -o %T || true`,
    );
  await eventually(
    "all units have started, and Slurm can use the node",
    300,
    async () => (await states()) === "running\nactive\nidle" || undefined,
    states,
  );
}
