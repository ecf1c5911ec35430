import assert from "node:assert/strict";
import { mkdtempSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { publishVersion } from "../../../../server/nodes/image/finish.ts";
import { collectable } from "../../../../server/nodes/image/retention.ts";
import { createImageCatalog } from "../../../../server/nodes/image/versions.ts";
import { writeImageVersions } from "../../../support/images/image-versions.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

test("the last build is the newest version and is kept, even if the clock was set back before it", (t) => {
  const [store, released] = [temporaryDirectory(t), "20260101-00000001"];
  writeImageVersions(store, [released]);
  const manifest = JSON.parse(readFileSync(join(store, "debian-13", released, "manifest.json"), "utf8"));
  const build = (date: string): string => {
    const built = { ...manifest, builtAtMs: Date.parse(date), inputsDigest: "0".repeat(64) };
    return publishVersion(mkdtempSync(join(store, "debian-13", ".build-")), built, store).version;
  };
  const [ahead, corrected] = [build("2031-01-01"), build("2030-01-01")];
  const images = createImageCatalog(store).list();
  assert.deepEqual(
    images.map(({ version }) => version),
    [corrected, ahead, released],
  );
  const removed = collectable(images, { untagged: 1, isUsed: () => false, isWayBack: () => false });
  assert.deepEqual(
    removed.map(({ version }) => version),
    [ahead, released],
  );
});
