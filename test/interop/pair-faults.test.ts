import { test } from "node:test";
import { faults } from "../support/standby/pair-faults.ts";
import { checkFaults } from "../support/standby/pair-history.ts";

// CI has the two faults after which the deposed head still runs. The lab's test crashes a head.
const chosen = faults.filter(({ name }) => ["freeze provision serve", "partition"].includes(name));

test("a frozen and a partitioned head lose no acknowledged change or lease, and give up the address in time", (t) =>
  checkFaults(
    t,
    chosen.map((fault) => ({ fault, target: "active" })),
  ));
