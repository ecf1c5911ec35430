import { recordedBoots } from "./lab-boots.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ours, type Row } from "./report.ts";
import { simulatedStorms } from "./simulated-storm.ts";
import { prepareSmall, prepareWithRoots } from "./storm-material.ts";
import { dnsmasqAndNginx, oursAlone } from "./storm-sites.ts";
import { measureStorm } from "./storm-steps.ts";

/** Measures boot storms on an unlimited link: one with the real image and its root, and one with small files. */
export async function stormSuite(bench: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  await withRoots(bench, measurements).catch((error: unknown) =>
    measurements.fail(ours, error, "machines with their roots"),
  );
  if (bench.machines === undefined) await withoutRoots(bench, measurements);
  return measurements.rows("storm");
}

async function withRoots(bench: Bench, measurements: Measurements): Promise<void> {
  const { workplace, quick, machines = quick ? 50 : 500, rounds = 1 } = bench;
  const recordings = await recordedBoots(workplace);
  const material = await prepareWithRoots(bench, machines, recordings);
  const rival = { name: "dnsmasq, nginx and a directory root", trace: recordings.directory };
  const sites = [oursAlone(material, recordings.file), dnsmasqAndNginx(bench, material, rival)];
  await measureStorm(
    bench,
    { name: `${machines} machines with their roots`, material, sites, rounds },
    measurements,
  );
}

async function withoutRoots(bench: Bench, measurements: Measurements): Promise<void> {
  const [machines, rounds] = bench.quick ? [200, 2] : [1000, 3];
  const material = await prepareSmall(bench, machines);
  const sites = [oursAlone(material), dnsmasqAndNginx(bench, material, { name: "dnsmasq and nginx" })];
  await measureStorm(bench, { name: `${machines} machines`, material, sites, rounds }, measurements);
  await simulatedStorms(bench, material, measurements);
}
