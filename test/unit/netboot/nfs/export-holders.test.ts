import assert from "node:assert/strict";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { test, type TestContext } from "node:test";
import { silentLog } from "../../../../server/base/lib/log.ts";
import {
  acceptanceFile,
  ExportHolders,
  localExports,
  surveyExports,
} from "../../../../server/netboot/nfs/export-holders.ts";
import { availableExports } from "../../../../server/netboot/nfs/directories.ts";
import { storedValue } from "../../../../server/state/store/stored-flag.ts";
import { serveHead } from "../../../support/head/served-head.ts";

async function setUp(t: TestContext) {
  const { core } = await serveHead(t);
  const config = { ...core.config, nfs: { ...core.config.nfs, backend: "auto" } };
  const path = config.sharedDirectory;
  mkdirSync(path, { recursive: true });
  const start = async (self?: string, predecessor?: string, given = config) => {
    const holders = new ExportHolders(core.database, silentLog);
    await holders.start(given, self, predecessor);
    return holders;
  };
  const leftOut = async (...args) => [...(await start(...args)).leftOut.values()].join();
  const same = await surveyExports(config);
  const foreign = (more = {}) => ({ [path]: { ...same[path], identity: "another", ...more } });
  return { config, path, start, leftOut, same, foreign, row: storedValue(core.database, "export-holders") };
}

test("the files stay with the head that had them, through a conversion, takeovers and the way back", async (t) => {
  const { config, path, start, leftOut, foreign } = await setUp(t);
  assert.equal(await leftOut(), "");
  const first = await start("a");
  await first.learn(config, "b", foreign());
  assert.deepEqual(first.lostTo(config, "b", foreign()), [path]);
  for (const cure of [{ sharedSource: "files:/shared" }, { sharedDirectory: undefined }]) {
    assert.deepEqual(first.lostTo({ ...config, ...cure }, "b", foreign()), []);
    assert.deepEqual(localExports({ ...config, ...cure }), []);
  }
  const second = await start("b", "a");
  assert.match(second.leftOut.get(path), /has its files on another head/);
  assert.deepEqual(
    availableExports(config, second.leftOut).exports.directories.map((each) => each.path),
    [config.imageStore],
  );
  assert.deepEqual(second.lostTo(config, "a", foreign()), []);
  assert.equal(await leftOut("a", "b"), "");
  assert.equal(await leftOut(), "");
});

test("a head without the files leaves them out after a restart and as a single head, until that is accepted", async (t) => {
  const { config, leftOut } = await setUp(t);
  // A head of an earlier release has recorded nothing.
  for (const args of [["b", "a"], ["b"], []]) assert.match(await leftOut(...args), /on another head/);
  writeFileSync(acceptanceFile(config), "");
  assert.equal(await leftOut(), "");
  assert.ok(!existsSync(acceptanceFile(config)));
  assert.equal(await leftOut(), "");
});

test("a directory that both heads see is shared, and a file server that only the standby mounts is not", async (t) => {
  const { config, path, start, leftOut, same, foreign } = await setUp(t);
  const first = await start("a");
  await first.learn(config, "b", foreign({ isShared: true }));
  assert.deepEqual(first.lostTo(config, "b", foreign({ isShared: true })), [path]);
  await first.learn(config, "b", same);
  assert.deepEqual(first.lostTo(config, "b", same), []);
  assert.equal(await leftOut("b", "a"), "");
});

test("a mount point is not exported in place of its file system", async (t) => {
  const { config, path, leftOut, row } = await setUp(t);
  const data = { path: `${path}-data`, access: "ro" };
  await row.save({
    writer: "single",
    writable: { [path]: { shared: path } },
    readOnly: { [data.path]: { single: data.path } },
  });
  assert.equal(
    await leftOut(undefined, undefined, { ...config, exports: [data] }),
    `${path} is not mounted from its file server,${data.path} needs the mount ${data.path}, which is missing`,
  );
});

test("a file system below the former mount point is no substitute", async (t) => {
  const { config, path, start, foreign, row } = await setUp(t);
  await row.save({ writer: "a", writable: { [path]: { a: "/", b: dirname(path) } }, readOnly: {} });
  const holders = await start("a");
  assert.deepEqual(holders.lostTo(config, "b", foreign({ mounts: ["/"] })), [path]);
  assert.deepEqual(holders.lostTo(config, "b", foreign({ mounts: ["/", path] })), []);
});
