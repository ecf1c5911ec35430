import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { test } from "node:test";
import { removeLeftoverExports } from "../../../../server/admin/install/leftover-exports.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

test("uninstalling removes the head's exports from the running server, except in a dry run", async (t) => {
  const directory = temporaryDirectory(t);
  const [listed, calls] = [path.join(directory, "provision.exports"), path.join(directory, "calls")];
  writeFileSync(listed, "/srv/images 10.0.1.0/24(ro,sync)\n/srv/shared 10.0.1.0/24(rw,sync)\n");
  writeFileSync(path.join(directory, "exportfs"), `#!/bin/sh\necho "$*" >>${calls}\n`, { mode: 0o755 });
  const root = { isThisMachine: true, exists: () => existsSync(listed), locate: () => listed };
  const session = { root, removed: new Set(), report: () => undefined };

  await removeLeftoverExports({ ...session, dryRun: true } as never, directory);
  assert.deepEqual([existsSync(listed), existsSync(calls)], [true, false]);
  await removeLeftoverExports({ ...session, dryRun: false } as never, directory);
  assert.equal(readFileSync(calls, "utf8"), "-u 10.0.1.0/24:/srv/images 10.0.1.0/24:/srv/shared\n");
  assert.equal(existsSync(listed), false);
});
