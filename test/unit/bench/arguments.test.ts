import assert from "node:assert/strict";
import { test } from "node:test";
import { parseArguments } from "../../bench/arguments.ts";
import { suites } from "../../bench/report.ts";

test("without words everything is measured in full", () => {
  assert.deepEqual(parseArguments([]), { kind: "run", run: { only: suites, quick: false, json: false } });
});

test("suites run in their own order, however they are named", () => {
  for (const words of [
    ["--only", "tftp,dhcp", "--quick", "--json"],
    ["--json", "--quick", "--only=tftp,dhcp"],
  ]) {
    const run = { only: ["dhcp", "tftp"], quick: true, json: true };
    assert.deepEqual(parseArguments(words), { kind: "run", run });
  }
});

test("trees are chosen as suites are", () => {
  const run = { only: ["mpmake"], quick: true, json: false, trees: ["lua", "linux"] };
  const words = ["--only", "mpmake", "--quick", "--trees", "linux,lua"];
  assert.deepEqual(parseArguments(words), { kind: "run", run });
  assert.deepEqual(parseArguments(["--trees=plan9"]), { kind: "errors", errors: ["unknown tree plan9"] });
});

test("roots, machines and rounds can be chosen", () => {
  const run = { only: suites, quick: false, json: false, roots: ["file", "disk"], machines: 20, rounds: 2 };
  assert.deepEqual(parseArguments(["--roots", "disk,file", "--machines=20", "--rounds", "2"]), {
    kind: "run",
    run,
  });
  const errors = ["--rounds expects a number from 1 to 9999", "unknown root ram"];
  assert.deepEqual(parseArguments(["--rounds", "0", "--roots=ram"]), { kind: "errors", errors });
});

test("the sizes of the changes suite can be chosen", () => {
  const run = { only: suites, quick: false, json: false, sizes: [30, 300] };
  assert.deepEqual(parseArguments(["--sizes", "30,300"]), { kind: "run", run });
  for (const value of ["", "30,", "0", "1e3"])
    assert.equal(parseArguments(["--sizes", value]).kind, "errors");
});

test("the images of the takeover suite can be chosen", () => {
  const run = { only: suites, quick: false, json: false, images: ["debian-13"] };
  assert.deepEqual(parseArguments(["--images", "debian-13"]), { kind: "run", run });
  assert.deepEqual(parseArguments(["--images=plan9"]), { kind: "errors", errors: ["unknown image plan9"] });
});

test("every error is told at once", () => {
  assert.deepEqual(parseArguments(["--fast", "--only", "dhcp,ftp"]), {
    kind: "errors",
    errors: ["unknown option --fast", "unknown suite ftp"],
  });
  assert.equal(parseArguments(["--only"]).kind, "errors");
});

test("help wins", () => {
  assert.deepEqual(parseArguments(["--only", "ftp", "--help"]), { kind: "help" });
});
