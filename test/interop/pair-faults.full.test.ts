import { test } from "node:test";
import { checkFaults, randomSteps } from "../support/pair-history.ts";

// PROVISION_TEST_SEED selects the faults.
const count = Number(process.env["PROVISION_TEST_FAULTS"] ?? 200);

test(`a pair loses no acknowledged change or lease in ${count} faults, and only one head has the address`, (t) =>
  checkFaults(t, randomSteps().take(count)));
