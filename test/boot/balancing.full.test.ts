import { after, before, describe } from "node:test";
import { bootLab, expectSuccess, imageStore } from "../support/boot-lab.ts";
import { criuImage } from "../support/criu-image.ts";
import { frontendTests } from "./balancing/frontend.ts";
import { migrationTests } from "./balancing/migration.ts";

/** Three Debian nodes with CRIU, booted once. The tests run in order. */
const lab = bootLab(`balancing-${process.pid}`);

before(
  async () => {
    const image = ["--image", await criuImage(), "--image-store", imageStore];
    expectSuccess(await lab.lab("up", "--nodes", "3", "--firmware", "bios", ...image), ["lab up"]);
  },
  { timeout: 1_200_000 },
);

after(async () => void (await lab.lab("down")));

describe("the HTTP front end", { timeout: 1_200_000 }, () => frontendTests(lab));
describe("migration", { timeout: 1_800_000 }, () => migrationTests(lab));
