import assert from "node:assert/strict";
import { statSync, utimesSync } from "node:fs";
import { test } from "node:test";
import { shareFiles } from "../../../../server/nodes/image/share-files.ts";
import { emptyTree } from "../../../support/images/fake-system.ts";

test("crontabs keep a single link, because cron ignores them otherwise", async (t) => {
  const places = ["/opt/app/program", "/opt/app/crontab", "/var/spool/cron/crontabs/root"];
  const [inUse, built] = [emptyTree(t), emptyTree(t)];
  for (const tree of [inUse, built]) {
    for (const place of places) {
      tree.write(place, "text");
      utimesSync(tree.file(place), 1, 1);
    }
  }
  inUse.link("/etc/cron.d/app", "/opt/app/crontab");
  await shareFiles(built.root, [inUse.root], { isSame: false, signal: t.signal });
  assert.deepEqual(
    places.map((place) => statSync(inUse.file(place)).nlink),
    [2, 1, 1],
  );
});
