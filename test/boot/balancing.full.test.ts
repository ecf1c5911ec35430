import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { bootLab, eventually, expectSuccess, imageStore } from "../support/lab/boot-lab.ts";
import { criuImage } from "../support/images/criu-image.ts";
import { asUserIn, createPrivateDirectory, installSameFiles, tools } from "../support/jobs/same-files.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { frontendTests } from "./balancing/frontend.ts";
import { migrationTests } from "./balancing/migration.ts";
import { namespaceTests } from "./balancing/namespaces.ts";
import { spreadingTests } from "./balancing/spreading.ts";

/** Three Debian nodes with CRIU, booted once. The tests run in order. */
const lab = bootLab(`balancing-${process.pid}`);

before(async () => {
  const image = ["--image", await criuImage(), "--image-store", imageStore];
  expectSuccess(await lab.lab("up", "--nodes", "3", "--firmware", "bios", ...image), ["lab up"]);
}, timeLimit(2400));

after(async () => void (await lab.lab("down")));

describe("the HTTP front end", timeLimit(2400), () => frontendTests(lab));
it("a job that has moved sees what it wrote before the move", timeLimit(1800), async () => {
  const run = (script: string): Promise<string> => lab.on("n001", asUserIn("/home/files", script));
  await installSameFiles(lab);
  createPrivateDirectory(join(lab.paths.home, "files"));
  await eventually("n002 runs a job", 120, () => run("mexec -n n002 true").catch(() => undefined));
  assert.equal(await run(`${tools}/cases.sh n002 moved`), "moved ok");
});
describe("a job's namespaces", timeLimit(900), () => namespaceTests(lab));
describe("automatic moves", timeLimit(3600), () => spreadingTests(lab));
describe("migration", timeLimit(3600), () => migrationTests(lab));
