import { after, test } from "node:test";
import { bootLab, expectSuccess } from "../../support/lab/boot-lab.ts";
import { type PrivateStore, storeWithPackages } from "../../support/images/private-store.ts";
import { timeLimit } from "../../support/general/time-limit.ts";
import { packages, testOrdinaryLinux } from "./debian-node/ordinary-linux.ts";

const rack = bootLab();
let images: PrivateStore | undefined;
after(async () => {
  await rack.lab("down");
  images?.remove();
});

test("a lab has an image with Podman and man", timeLimit(3600), async () => {
  images = await storeWithPackages(packages);
  expectSuccess(
    await rack.lab("up", "--nodes", "1", "--memory", "1024", "--image-store", images.store, "--no-wait"),
    ["lab up"],
  );
  expectSuccess(await rack.lab("power", "n001", "off"), ["power off"]);
});

testOrdinaryLinux(rack);
