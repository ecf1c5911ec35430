import type { SimulationReport } from "../../server/testbed/simulate/report.ts";
import { defaultFileBytes } from "../../server/testbed/simulate/synthetic-image.ts";
import { type Head, prepareHead } from "./head.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ours, type Row } from "./report.ts";

const withoutTls = "without TLS";
const goalPercent = 20;

/** The first case is a whole boot, apart from the root file system. The second leaves out the bytes of the loader, kernel and initrd. */
const cases = [
  { name: "one boot, the head's CPU", flags: [] },
  { name: "one boot without files' bytes, the head's CPU", flags: ["--no-files"] },
] as const;

/**
 * Compares the head's CPU time for a simulated boot with and without TLS. The two heads differ only in their image version, one of which
 * boots as those of earlier releases do.
 */
export async function tlsSuite({ workplace, quick, rounds = quick ? 1 : 3 }: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  const machines = quick ? 200 : 500;
  const prepare = async (tls: boolean): Promise<Head> => {
    const head = await prepareHead(workplace, 0, { nfsBackend: "none" });
    head.writeSyntheticImage({ bytes: defaultFileBytes, tls });
    return head;
  };
  const [secure, plain] = [await prepare(true), await prepare(false)];
  for (let round = 1; round <= rounds; round += 1) {
    for (const { name, flags } of cases) {
      workplace.say(`tls, round ${round} of ${rounds}: ${name}`);
      try {
        const plainMs = await cpuMsPerBoot(plain, machines, flags);
        const secureMs = await cpuMsPerBoot(secure, machines, flags);
        measurements.add(name, ours, "ms CPU", secureMs);
        measurements.add(name, withoutTls, "ms CPU", plainMs);
        if (flags.length === 0)
          measurements.addWithGoal(
            `${name}, added by TLS`,
            "% more",
            (secureMs / plainMs - 1) * 100,
            goalPercent,
          );
      } catch (error) {
        measurements.fail(ours, error, name);
      }
    }
  }
  return measurements.rows("tls");
}

async function cpuMsPerBoot(head: Head, machines: number, flags: readonly string[]): Promise<number> {
  const output = await head.provision(
    "simulate",
    "--nodes",
    String(machines),
    "--pace",
    "0",
    "--json",
    ...flags,
  );
  const cost = (JSON.parse(output) as SimulationReport).head;
  if (cost === undefined) throw new Error("the simulation has not measured the head");
  return cost.cpuMsPerMachine;
}
