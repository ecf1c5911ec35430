import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { packageTable } from "../../../server/base/os/system-packages.ts";
import { installationRoot } from "../../../server/paths.ts";

const lines = globSync("server/**/*.ts", { cwd: installationRoot }).flatMap((file) =>
  readFileSync(join(installationRoot, file), "utf8")
    .split("\n")
    .filter((text) => !/^\s*(?:\/\/|\/?\*)/.test(text))
    .map((text) => ({ file, text })),
);

test("only the table's module names a command of the head's package manager", () => {
  const advice = /\b(?:apt|apt-get|dnf|yum) (?:install|remove|purge|upgrade)\b/;
  const files = lines.filter(({ text }) => advice.test(text)).map(({ file }) => file);
  assert.deepEqual(
    new Set(files),
    // The help of shell-image describes commands inside an image.
    new Set(["server/base/os/system-packages.ts", "server/cli/commands/images/shell-image.ts"]),
    "use installHint of server/base/os/system-packages.ts",
  );
});

test("every package that the code names is in packaging/requirements.txt", () => {
  const uses = [
    /installHint\(((?:"[^"]+",? ?)+)\)/g,
    /(?:notInstalled|requireProgram)\([^,()]+, ("[^"]+")/g,
    /notInstalled\(("[^"]+")\)/g,
    /debianPackage: ("[^"]+")/g,
  ];
  const named = lines
    .flatMap(({ text }) => uses.flatMap((use) => [...text.matchAll(use)]))
    .flatMap(([, list]) => JSON.parse(`[${list}]`) as string[]);
  assert.ok(named.length > 30);
  const known = new Set(packageTable().packages.map(({ debianPackage }) => debianPackage));
  assert.deepEqual(new Set(named).difference(known), new Set());
});
