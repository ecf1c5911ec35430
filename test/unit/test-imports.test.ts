// Tests are not type-checked, and most long ones do not run at a submission. This file finds their imports that a change has broken.
import assert from "node:assert/strict";
import { globSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { build, stop } from "esbuild";
import { temporaryDirectory } from "../support/general/temporary.ts";

const checkout = join(import.meta.dirname, "../..");

after(stop);

/** Returns the errors of a bundler that links these modules, which runs none of them. */
function linkErrors(directory: string, files: readonly string[]): Promise<string[]> {
  const contents = files.map((file) => `import "./${file}";`).join("\n");
  return build({
    stdin: { contents, resolveDir: directory },
    absWorkingDir: directory,
    bundle: true,
    write: false,
    platform: "node",
    format: "esm",
    packages: "external",
    logLevel: "silent",
  }).then(
    () => [],
    ({ errors }) => errors.map(({ location, text }) => `${location?.file}:${location?.line}: ${text}`),
  );
}

test("a missing file and a missing export are found", async (t) => {
  const directory = temporaryDirectory(t);
  writeFileSync(join(directory, "a.ts"), "export const a = 1;");
  writeFileSync(join(directory, "file.ts"), 'import { a } from "./absent.ts"; console.log(a);');
  writeFileSync(join(directory, "export.ts"), 'import { b } from "./a.ts"; console.log(b);');
  assert.match(String(await linkErrors(directory, ["file.ts"])), /^file\.ts:1: .*absent\.ts/);
  assert.match(String(await linkErrors(directory, ["export.ts"])), /^export\.ts:1: .*"b"/);
});

test("every file and export that a test, a driver or the benchmark imports exists", async () => {
  const files = globSync("test/**/*.ts", { cwd: checkout, exclude: ["test/unit/**"] });
  assert.ok(files.includes("test/boot/rack.test.ts"));
  assert.deepEqual(await linkErrors(checkout, files), []);
});
