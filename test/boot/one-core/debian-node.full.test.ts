import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { bootLab, expectSuccess, imageStore } from "../../support/lab/boot-lab.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { timeLimit } from "../../support/general/time-limit.ts";
import { testFastReboots } from "./debian-node/fast-reboots.ts";
import { testShutdowns } from "./debian-node/shutdowns.ts";

// The long scenarios that need one node with debian-13 share this lab, in this order.
const rack = bootLab();
const { lab } = rack;
after(() => lab("down"));

test("a node with systemd is up, with its root on a bond", timeLimit(1800), async (t) => {
  const settings = {
    interfaces: { lan0: { card: "onboard", port: 1 }, lan1: { card: "onboard", port: 2 } },
    bonds: { bond0: { ports: ["lan0", "lan1"], mode: "active-backup" } },
  };
  const n001 = { macs: ["52:54:00:16:00:01", "52:54:00:16:01:01"], ip: "10.77.0.11", settings };
  const file = join(temporaryDirectory(t), "cluster.yaml");
  writeFileSync(file, JSON.stringify({ version: 1, nodes: { n001 } }));
  expectSuccess(await lab("up", file, "--image-store", imageStore), ["lab up"]);
});

testFastReboots(rack);
testShutdowns(rack);
