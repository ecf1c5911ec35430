import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { ownProcessMarker } from "../../runner/batches.ts";

/** Creates a repository with the runner's static checks, which pass, and three test files that log each of their runs. */
export async function repository(directory: string): Promise<void> {
  for (const folder of ["test/unit", "test/static", "node_modules/.bin", "dist"])
    mkdirSync(join(directory, folder), { recursive: true });
  writeFileSync(join(directory, ".gitignore"), "dist\n.node\n");
  mkdirSync(join(directory, "scripts"));
  for (const file of [
    "tsc",
    "oxlint",
    "oxfmt",
    "knip",
    "../../scripts/provision",
    "../../scripts/test-packages",
  ])
    writeFileSync(join(directory, "node_modules/.bin", file), "#!/bin/sh\n", { mode: 0o755 });
  writeFileSync(join(directory, "test/static/main.ts"), "");
  const bodies = {
    passes: "",
    fails: 'if (fs.existsSync("dist/broken")) throw new Error("broken");',
    hangs: 'if (fs.existsSync("dist/broken")) await new Promise((done) => setTimeout(done, 120_000));',
  };
  for (const [name, body] of Object.entries(bodies))
    writeFileSync(
      join(directory, `test/unit/${name}.test.ts`),
      `${ownProcessMarker} the test follows each file.\nimport fs from "node:fs"; import { test } from "node:test";
      test("it", async () => { fs.appendFileSync("dist/ran", "${name} "); ${body} });`,
    );
  const commit = "git init; git add .; git -c user.name=t -c user.email=t@example.org commit -m first";
  await execa("sh", ["-ec", commit], { cwd: directory });
}
