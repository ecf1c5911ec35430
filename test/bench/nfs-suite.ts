import { join } from "node:path";
import { bundleDriver, compileNfsPairs, jsonAfter, runInGuest } from "../support/nfs-guest.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ours, type Row } from "./report.ts";

/** As test/support/nfs-pairs.c tells them. */
type Pairs = { pairs: number; notMade: number; failures: number };

const limitMs = 3_600_000;

/**
 * Whether what a recipe wrote on one machine is there for the next on another: three NFS clients and their server, in an emulated guest of the
 * image debian-13, which has to be built. The rival is the same without what mpmake's shell does before and after a line.
 */
export async function nfsSuite({ workplace, quick }: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  const wanted = quick ? 500 : 10_000;
  workplace.say(`nfs, ${wanted} pairs of dependent recipe lines in an emulated machine`);
  const lay = async (directory: string): Promise<void> => {
    await bundleDriver("nfs-pairs-driver.ts", join(directory, "pairs.mjs"));
    await compileNfsPairs(join(directory, "nfs-pairs"));
  };
  try {
    const said = await runInGuest(lay, `node /pairs.mjs /nfs-pairs ${wanted} </dev/null`, limitMs);
    const careful = jsonAfter(said, "careful ") as Pairs;
    const careless = jsonAfter(said, "careless ") as Pairs;
    const name = `${careful.pairs.toLocaleString("en")} pairs, made here and needed there`;
    measurements.addWithGoal(name, "failures", failed(careful), 0);
    measurements.add(name, ours, "% whole", whole(careful));
    measurements.add(name, `NFS alone, ${careless.pairs} pairs`, "% whole", whole(careless));
  } catch (error) {
    measurements.fail(ours, error);
  }
  return measurements.rows("nfs");
}

const failed = ({ notMade, failures }: Pairs): number => notMade + failures;
const whole = (result: Pairs): number => 100 * (1 - failed(result) / result.pairs);
