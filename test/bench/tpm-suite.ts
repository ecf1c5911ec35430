import { bootLab, expectSuccess, imageStore } from "../support/lab/boot-lab.ts";
import { benchImage } from "./lab-boots.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ours, type Row } from "./report.ts";

const bootLimitSeconds = 900;

/** Measures the time from power-on to `up` for a lab node with a TPM, against one without. The first boot includes the enrolment. */
export async function tpmSuite({ workplace, quick, rounds = quick ? 1 : 3 }: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  const cluster = bootLab(`bench-${process.pid}`);
  const lab = async (verb: string, ...words: string[]): Promise<void> =>
    void expectSuccess(await cluster.lab(verb, ...words), ["lab", verb]);
  const powerOff = async (node: string): Promise<void> =>
    void expectSuccess(await cluster.provision("power", "off", node), ["power off"]);

  const bootSeconds = async (node: string, method: string): Promise<number> => {
    const startedMs = Date.now();
    await lab("power", node, "on");
    await cluster.waitForPhase(node, bootLimitSeconds, "up");
    const up = (await cluster.eventsOf(node)).findLast(({ kind }) => kind === "up");
    const { identity } = await cluster.nodeOf(node);
    if (identity?.method !== method) throw new Error(`${node} has the identity ${JSON.stringify(identity)}`);
    await powerOff(node);
    return ((up?.atMs ?? Number.NaN) - startedMs) / 1000;
  };

  try {
    benchImage();
    await lab("up", "--nodes", "1", "--firmware", "bios", "--tpm", "--image-store", imageStore, "--no-wait");
    await powerOff("n001");
    await lab("add", "n002");
    await powerOff("n002");
    for (let round = 1; round <= rounds; round += 1) {
      workplace.say(`tpm, round ${round} of ${rounds}`);
      const without = await bootSeconds("n002", "address");
      const withTpm = await bootSeconds("n001", "tpm");
      measurements.add("one boot, power-on to up", ours, "s", withTpm);
      measurements.add("one boot, power-on to up", "no TPM", "s", without);
      measurements.addWithGoal("one boot with a TPM", "x the least time", withTpm / without, 1.1);
    }
  } catch (error) {
    measurements.fail(ours, error);
  } finally {
    await cluster.lab("down");
  }
  return measurements.rows("tpm");
}
