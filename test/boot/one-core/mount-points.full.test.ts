import assert from "node:assert/strict";
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { timeLimit } from "../../support/general/time-limit.ts";
import { readFromHead } from "../../support/head/head-socket.ts";
import { bootLab, eventually, expectSuccess, imageStore } from "../../support/lab/boot-lab.ts";

const { lab, on, paths, provision, nodeOf } = bootLab();
after(() => lab("down"));

/** This service starts as early as an ordinary one can, and lists the directories that take its file. */
const writer = `[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'for each in /srv /data /disk /disk/inner /optional /var/tmp; do touch $$each/early && echo $$each; done >/run/written; true'
`;

/** An unknown option makes the mount of a disk fail. */
const onDisk = (disk: string, ...options: string[]) => ({ on: { disk }, type: "ext4", options });

const settings = {
  disks: Object.fromEntries(
    ["a", "b", "c"].map((name, at) => [name, { size: `${64 * 2 ** at}MB`, count: 1 }]),
  ),
  filesystems: {
    "/disk": onDisk("a", "unknown"),
    "/disk/inner": onDisk("b", "noatime"),
    "/var/log/journal": onDisk("c", "unknown"),
  },
  mounts: {
    "/srv": { source: `head:${paths.home}/later` },
    "/data": { source: `head:${paths.home}/later` },
    "/optional": { source: `head:${paths.home}/later`, required: false },
  },
  files: { "/etc/systemd/system/writer.service": { content: writer } },
  services: { "writer.service": "on" },
};

test("no service writes into the mount point of a failed disk or mount", timeLimit(1800), async (t) => {
  const file = join(temporaryDirectory(t), "cluster.yaml");
  const n001 = { macs: ["52:54:00:16:00:01"], ip: "10.77.0.11", settings };
  writeFileSync(file, JSON.stringify({ version: 1, nodes: { n001 } }));
  expectSuccess(await lab("up", file, "--image-store", imageStore, "--no-wait"), ["lab up"]);
  await eventually("the node waits for its mounts", 1500, async () =>
    /the required mounts/.test(JSON.stringify(await readFromHead(paths.socket, "/api/v1/status")))
      ? true
      : undefined,
  );
  assert.deepEqual((await on("n001", "cat /run/written")).split("\n"), [
    "/disk/inner",
    "/optional",
    "/var/tmp",
  ]);
  assert.match(await on("n001", "mkdir /srv/database 2>&1 || true"), /Operation not permitted/);
});

test("the logs go on", timeLimit(300), async () => {
  await on("n001", "logger still-logging");
  await eventually("the head has the entry", 120, async () =>
    (await provision("logs", "n001", "--limit", "1000")).stdout.includes("still-logging") ? true : undefined,
  );
});

test("a retry mounts the file system, which takes writes", timeLimit(600), async () => {
  mkdirSync(join(paths.home, "later"));
  chmodSync(join(paths.home, "later"), 0o777);
  await eventually("the node is up", 400, async () => (await nodeOf("n001")).phase === "up" || undefined);
  await on("n001", "touch /shared/written && echo done >/srv/result");
  assert.equal(readFileSync(join(paths.home, "later/result"), "utf8"), "done\n");
});
