import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import path from "node:path";
import { test } from "node:test";
import { templateDirectory } from "../../../../server/paths.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { scaled } from "../../../support/general/time-limit.ts";

test("a directory server that hangs blocks only a few of Ganesha's workers, and none for a system account", (t) => {
  const directory = temporaryDirectory(t);
  const [client, program] = [path.join(directory, "client.so"), path.join(directory, "workers")];
  const source = path.join(import.meta.dirname, "../../../support/group-lookups.c");
  const preloaded = path.join(templateDirectory("ganesha"), "node-groups.c");
  execFileSync("cc", ["-DDIRECTORY", "-shared", "-fPIC", "-o", client, source]);
  execFileSync("cc", ["-std=c11", "-pthread", "-rdynamic", "-o", program, source, preloaded, client, "-ldl"]);
  const lookUp = (uid: number, hanging: string): unknown =>
    JSON.parse(execFileSync(program, [String(uid), hanging], { encoding: "utf8", timeout: scaled(30_000) }));

  assert.deepEqual(lookUp(2000, "none"), { blocked: 0, fromHead: 64, fromRequest: 0 });
  for (const hanging of ["getpwuid_r", "getgrouplist"])
    assert.deepEqual(lookUp(2000, hanging), { blocked: 8, fromHead: 0, fromRequest: 56 }, hanging);
  assert.deepEqual(lookUp(0, "getpwuid_r"), { blocked: 0, fromHead: 0, fromRequest: 64 });
});
