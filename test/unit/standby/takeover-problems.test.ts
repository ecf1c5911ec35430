import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { listenerProblems, rootProblems } from "../../../server/wiring/takeover-problems.ts";
import { portableMarker } from "../../../server/netboot/nfs/portable-roots.ts";
import { writeImageVersions } from "../../support/images/image-versions.ts";
import { serveHead } from "../../support/head/served-head.ts";

const [former, verified] = ["20260101-00000001", "20260102-00000002"];

test("running nodes are named if their NFS root would not survive a takeover", async (t) => {
  const { core, run } = await serveHead(t);
  const { imageStore, stateDirectory } = core.config;
  writeImageVersions(imageStore, [former, verified]);
  const manifest = join(imageStore, "debian-13", verified, "manifest.json");
  const rootFile = { squashfsBytes: 8192, verity: { rootHash: "a".repeat(64), dataBytes: 4096 } };
  writeFileSync(manifest, JSON.stringify({ ...JSON.parse(readFileSync(manifest, "utf8")), ...rootFile }));
  const pairedAtMs = Date.now() - 1000;
  mkdirSync(join(stateDirectory, "nfs"));
  writeFileSync(portableMarker(join(stateDirectory, "nfs")), String(pairedAtMs));
  const nodes = [
    ["safe", "nfs", verified, 1],
    ["memory", "ram", verified, -1],
    ["early", "nfs", verified, -1],
    ["old", "nfs", former, 1],
    ["tree", "nfs-directory", verified, 1],
  ] as const;
  for (const [at, [name, root, version, afterMs]] of nodes.entries()) {
    await run("add-node", name, "--mac", `02:aa:00:00:00:0${at}`, "--setting", `root=${root}`);
    const subject = {
      ...core.tracker.subjectOf(core.directory.byName(name) ?? assert.fail()),
      atMs: pairedAtMs + afterMs,
    };
    core.tracker.record({ kind: "script", ...subject, bytes: 1, known: true });
    core.tracker.record({
      kind: "kernel",
      ...subject,
      file: `debian-13@${version}`,
      bytes: 1,
      durationMs: 1,
      via: "http",
    });
    core.tracker.record({ kind: "root", ...subject });
  }
  assert.deepEqual(
    rootProblems(core).map(({ message }) => message.replace(/ would .* because/, ":")),
    [
      "early: the boot was before the heads were paired",
      "old: the image version has no verified root file",
      "tree: the setting root is nfs-directory",
    ],
  );
});

test("listeners are reported if their address belongs to one head", async (t) => {
  const { core } = await serveHead(t);
  assert.deepEqual(listenerProblems(core), []);
  const listens = { all: ":80", moving: "10.9.0.1:81", both: "[::]:82", own: "10.9.0.2:83" };
  t.mock.method(core.directory, "services", () =>
    Object.entries(listens).map(([name, listen]) => ({ name, listen })),
  );
  const config = { ...core.config, api: { enabled: true, address: "192.0.2.7" } };
  assert.deepEqual(
    listenerProblems({ ...core, config }).map(({ message }) => message.replace(/, which.*/, "")),
    ["the API listens on 192.0.2.7", "the service own listens on 10.9.0.2"],
  );
});
