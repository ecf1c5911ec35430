import { after, before } from "node:test";
import { bootLab, expectSuccess, imageStore } from "../../support/lab/boot-lab.ts";
import { scaled } from "../../support/general/time-limit.ts";
import { testLostMemory } from "./busybox-node/health.ts";
import { testTpm } from "./busybox-node/tpm.ts";

// The long scenarios that need one node with busybox share this lab, in this order.
const rack = bootLab();
const machine = ["--nodes", "1", "--firmware", "bios", "--memory", "768", "--tpm", "--image", "busybox"];
before(async () => expectSuccess(await rack.lab("up", ...machine, "--image-store", imageStore), ["lab up"]), {
  timeout: scaled(1_800_000),
});
after(() => rack.lab("down"));

testTpm(rack);
testLostMemory(rack);
