import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { tagVersion } from "../../../../server/nodes/image/tagging.ts";
import { ImageLibrary } from "../../../../server/nodes/image/library.ts";
import { type OtherHead, writeOtherHead } from "../../../../server/nodes/image/standby.ts";
import { createImageCatalog } from "../../../../server/nodes/image/versions.ts";
import { openWorkspace } from "../../../../server/nodes/image/workspace.ts";
import { systemClock } from "../../../../server/base/lib/clock.ts";
import { writeImageVersions } from "../../../support/images/image-versions.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { until } from "../../../support/general/until.ts";

const [older, newer] = ["debian-13@20260101-00000001", "debian-13@20260102-00000002"] as const;

function scene(t: TestContext) {
  const store = temporaryDirectory(t);
  const membershipFile = join(store, ".membership");
  writeFileSync(membershipFile, "");
  writeImageVersions(
    store,
    [older, newer].map((each) => each.split("@")[1] ?? ""),
  );
  const catalog = createImageCatalog(store);
  const phases: string[] = [];
  const standby = (facts: Partial<OtherHead>): void =>
    writeOtherHead(store, { membershipFile, name: "pc2", isActive: false, versions: [older], ...facts });
  standby({});
  return {
    store,
    membershipFile,
    standby,
    phases,
    library: new ImageLibrary({ store, catalog, clock: systemClock, uses: () => assert.fail() }),
    current: () => catalog.find("debian-13")?.version,
    tag: (signal = new AbortController().signal) =>
      tagVersion(
        { version: catalog.find(newer) ?? assert.fail() },
        {
          store,
          tag: "current",
          signal,
          onProgress: ({ phase }) => phases.push(phase),
        },
      ),
  };
}

test("a build tags its version only when the standby has it", async (t) => {
  const { standby, phases, current, tag } = scene(t);
  const tagged = tag();
  standby({ copying: { version: newer, percent: 40 } });
  await until("the progress", () => phases.includes(`copying ${newer} to pc2 (40 %)`));
  assert.equal(current(), undefined);
  standby({ versions: [older, newer] });
  assert.deepEqual((await tagged).tags, ["current"]);
});

test("a build keeps its version untagged if the standby cannot copy it, or after Ctrl-C", async (t) => {
  const { standby, current, tag } = scene(t);
  await assert.rejects(tag(AbortSignal.abort()), /stored but not tagged current.*interrupted/);
  standby({ problem: "it is not running" });
  await assert.rejects(tag(), /standby pc2 does not have it: it is not running/);
  assert.equal(current(), undefined);
});

test("promotions and rollbacks need the version on the standby, unless that is waived", (t) => {
  const { standby, library, current } = scene(t);
  library.promote(older, "current", false);
  assert.throws(() => library.promote(newer, "current", true), /standby pc2/);
  library.promote(newer, "current", false, { withoutStandby: true });
  standby({ versions: [newer] });
  assert.throws(() => library.rollback("debian-13", "current", false), /standby pc2/);
  assert.equal(current(), "20260102-00000002");
  library.rollback("debian-13", "current", false, undefined, true);
  assert.equal(current(), "20260101-00000001");
});

test("a standby that does not run refuses builds until it is a single head", async (t) => {
  const { store, membershipFile, standby, tag } = scene(t);
  standby({ isActive: true, socket: join(store, "api.sock") });
  await assert.rejects(openWorkspace(store, "debian-13"), /this standby does not respond/);
  rmSync(membershipFile);
  assert.deepEqual((await tag()).tags, ["current"]);
});

test("a build on a standby that takes over during the copy keeps its version", async (t) => {
  const { store, standby, phases, tag } = scene(t);
  standby({ isActive: true, socket: join(store, "api.sock") });
  const tagged = tag();
  assert.deepEqual(phases, [`copying ${newer} to pc2`]);
  standby({ problem: "it is not running" });
  await assert.rejects(tagged, /stored but not tagged current/);
  assert.ok(createImageCatalog(store).find(newer));
});
