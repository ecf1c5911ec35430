import { describe, it } from "node:test";
import { programNames, testSupervision } from "../support/head/supervisor-contract.ts";

// Slurm's sandbox runs a stand-in here. test/boot/slurm.full.test.ts runs the same tests with the real slurmctld.
describe("a supervised program", { concurrency: true }, () => {
  for (const name of programNames) it(name, (t) => testSupervision(t, name));
});
