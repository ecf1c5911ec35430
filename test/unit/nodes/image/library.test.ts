import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { describe, it, type TestContext } from "node:test";
import { ImageLibrary } from "../../../../server/nodes/image/library.ts";
import { moveTag } from "../../../../server/nodes/image/tags.ts";
import { createImageCatalog } from "../../../../server/nodes/image/versions.ts";
import { AppError } from "../../../../server/base/lib/errors.ts";
import type { ImageUsers } from "../../../../server/state/model/image.ts";
import { writeImageVersions } from "../../../support/images/image-versions.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const versions = ["20260101-aaaaaaaa", "20260102-bbbbbbbb", "20260103-cccccccc", "20260104-dddddddd"];
const [a = "", b = "", c = "", d = ""] = versions;
const nobody: ImageUsers = { site: false, groups: [], nodes: [], running: [] };

/** Four versions of debian-13, the second of them current. */
function libraryFor(t: TestContext, users: Readonly<Record<string, Partial<ImageUsers>>> = {}) {
  const store = temporaryDirectory(t);
  writeImageVersions(store, versions);
  const catalog = createImageCatalog(store);
  let nowMs = 100;
  const library = new ImageLibrary({
    store,
    catalog,
    clock: { nowMs: () => (nowMs += 1) },
    uses: () => ({
      ofVersion: ({ version }) => ({ ...nobody, ...users[version] }),
      ofReference: (reference) => ({ ...nobody, ...users[reference] }),
    }),
  });
  for (const version of [a, b]) {
    moveTag(store, "debian-13", { atMs: 1, tag: "current", version });
  }
  const current = (): string | undefined => catalog.find("debian-13")?.version;
  return { store, catalog, library, current };
}

const refusal = (code: string, message: RegExp) => (error: unknown) =>
  error instanceof AppError && error.code === code && message.test(error.message);

describe("promote", () => {
  it("moves a tag to a version, to what another tag names, and nowhere on a dry run", (t) => {
    const { library, catalog, current } = libraryFor(t);
    assert.deepEqual(library.promote(`debian-13@${c}`, "canary", false).lines, [
      `debian-13:canary: none -> ${c}`,
    ]);
    assert.equal(catalog.find("debian-13:canary")?.version, c);
    assert.equal(library.promote("debian-13:canary", "current", true).changed.length, 1);
    assert.equal(current(), b);
    library.promote("debian-13:canary", "current", false);
    assert.equal(current(), c);
    assert.deepEqual(catalog.find("debian-13")?.tags, ["canary", "current"]);
    assert.deepEqual(library.promote("debian-13:canary", "current", false).changed, []);
  });

  it("refuses what is no tag, no version, or not whole", (t) => {
    const { library, store, current } = libraryFor(t);
    for (const tag of ["", "Canary", "../x", "20260101-aaaaaaaa", "a b", "-a", "a-"]) {
      assert.throws(
        () => library.promote(`debian-13@${c}`, tag, false),
        refusal("invalid", /not a valid tag/),
        tag,
      );
    }
    assert.throws(
      () => library.promote("debian-14", "current", false),
      refusal("not-found", /image debian-\d+ not found/),
    );
    assert.throws(
      () => library.promote("debian-13:x", "current", false),
      refusal("not-found", /debian-13:x not found/),
    );
    assert.throws(
      () => library.promote("../etc", "current", false),
      refusal("invalid", /not a valid image reference/),
    );
    rmSync(path.join(store, "debian-13", c, "initrd.img"));
    assert.throws(
      () => library.promote(`debian-13@${c}`, "current", false),
      refusal("conflict", /initrd.img is missing/),
    );
    assert.equal(current(), b);
  });
});

describe("rollback", () => {
  it("goes back one each time, past what has been removed, and says when there is nothing left", async (t) => {
    const { library, current } = libraryFor(t);
    for (const version of [c, d]) library.promote(`debian-13@${version}`, "current", false);
    assert.deepEqual(library.rollback("debian-13", "current", true).lines, [
      `debian-13:current: ${d} -> ${c}`,
    ]);
    assert.equal(current(), d);
    await library.remove(`debian-13@${c}`, false);
    library.rollback("debian-13", "current", false);
    assert.equal(current(), b);
    library.rollback("debian-13", "current", false);
    assert.equal(current(), a);
    assert.throws(
      () => library.rollback("debian-13", "current", false),
      refusal("conflict", /cannot roll back/),
    );
    assert.throws(() => library.rollback("debian-13", "nightly", false), refusal("not-found", /nightly/));
  });

  it("leads away from a version that cannot be read, and is kept for that", async (t) => {
    const { library, store, current } = libraryFor(t);
    library.promote(`debian-13@${d}`, "current", false);
    writeFileSync(path.join(store, "debian-13", d, "manifest.json"), "");
    assert.equal(current(), undefined);
    await library.collect(undefined, 0, false);
    assert.deepEqual(library.rollback("debian-13", "current", false).lines, [
      `debian-13:current: ${d} -> ${b}`,
    ]);
    assert.equal(current(), b);
  });
});

describe("remove", () => {
  it("refuses a version in use, and names by whom", async (t) => {
    const users = {
      [a]: { groups: ["old"], nodes: ["n001", "n002"], running: ["n003"] },
      [b]: { site: true },
    };
    const { library, store } = libraryFor(t, users);
    await assert.rejects(
      library.remove(`debian-13@${a}`, false),
      refusal("conflict", /group old; set on n\[001-002\]; running on n003$/),
    );
    await assert.rejects(
      library.remove(`debian-13@${b}`, false),
      refusal("conflict", /tag current; default image in the configuration$/),
    );
    await assert.rejects(
      library.remove("debian-13", false),
      refusal("conflict", /debian-13 is in use: .*running on n003/),
    );
    assert.equal((await library.remove(`debian-13@${c}`, true)).freedBytes, 10);
    assert.ok(existsSync(path.join(store, "debian-13", c)));
    await library.remove(`debian-13@${c}`, false);
    assert.deepEqual(
      readdirSync(path.join(store, "debian-13")).filter((name) => /^\d|^\./.test(name)),
      [a, b, d],
    );
  });

  it("takes a tag away, but not one that is named, nor current", async (t) => {
    const { library, catalog } = libraryFor(t, { "debian-13:canary": { groups: ["canary"] } });
    library.promote(`debian-13@${c}`, "canary", false);
    library.promote(`debian-13@${c}`, "nightly", false);
    await assert.rejects(library.remove("debian-13:canary", false), refusal("conflict", /group canary/));
    await assert.rejects(
      library.remove("debian-13:current", false),
      refusal("conflict", /needs a current version/),
    );
    await library.remove("debian-13:nightly", false);
    assert.deepEqual(catalog.find(`debian-13@${c}`)?.tags, ["canary"]);
  });
});

describe("collect", () => {
  it("keeps what is tagged, used, a way back, or among the newest", async (t) => {
    const { library, catalog } = libraryFor(t, { [d]: { running: ["n001"] } });
    const left = (): string[] => catalog.list().map(({ version }) => version);
    assert.deepEqual((await library.collect(undefined, 0, true)).changed, [`debian-13@${c}`]);
    assert.deepEqual(left(), [d, c, b, a]);
    assert.deepEqual(
      (await library.collect("debian-13", 2, false)).changed,
      [],
      "c and d are the newest two",
    );
    await library.collect("debian-13", 0, false);
    assert.deepEqual(left(), [d, b, a], "a is the way back from b");
    await assert.rejects(
      library.collect("debian-31", 0, false),
      refusal("not-found", /image debian-\d+ not found/),
    );
  });

  it("decides and removes in one step, so that nothing can be tagged in between", async (t) => {
    const { library, catalog } = libraryFor(t);
    const collecting = library.collect(undefined, 0, false);
    assert.equal(catalog.find(`debian-13@${d}`), undefined);
    assert.throws(
      () => library.promote(`debian-13@${c}`, "canary", false),
      refusal("not-found", /not found/),
    );
    await collecting;
  });

  it("clears away removals that were cut short", async (t) => {
    const { library, store } = libraryFor(t);
    const cut = path.join(store, "debian-13", `.removing-${c}x`);
    mkdirSync(path.join(cut, "rootfs"), { recursive: true });
    await library.collect(undefined, 9, false);
    assert.equal(existsSync(cut), false);
  });
});
