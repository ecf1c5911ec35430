import assert from "node:assert/strict";
import { test } from "node:test";
import { sharedSpaceComponent } from "../../../../server/admin/schedules/shared-space.ts";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { until } from "../../../support/general/until.ts";

const disk = (gibibytes, free, inodes = {}) => ({
  bsize: 4096,
  blocks: gibibytes * 2 ** 18,
  bavail: free * 2 ** 18,
  files: 1e6,
  ffree: 9e5,
  ...inodes,
});

test("writable directories that lack space or inodes are problems, and a hung one holds up nothing", async () => {
  const spaces = {
    "/shared": disk(100, 0),
    "/home": disk(100, 3),
    "/mail": disk(100, 50, { ffree: 0 }),
    "/large": disk(10_000, 100),
    "/small": disk(0.125, 0.0625),
    "/btrfs": disk(100, 50, { files: 0, ffree: 0 }),
    "/read-only": disk(100, 0),
    "/elsewhere": disk(100, 0),
    "/hung": new Promise(() => {}),
  };
  const [sharedDirectory, ...paths] = Object.keys(spaces);
  const exports = paths.map((path) => ({
    path,
    access: path === "/read-only" ? "ro" : "rw",
    ...(path === "/elsewhere" && { source: "filer:/x" }),
  }));
  const component = sharedSpaceComponent(
    { sharedDirectory, exports },
    silentLog,
    async (path) => spaces[path],
  );
  await component.start();
  await until("the directories are checked", () => !component.isUnchecked({ subject: "/btrfs" }));
  await component.stop();
  assert.deepEqual(
    component.status().problems.map(({ text, severity }) => [text, severity]),
    [
      ["the shared directory /shared is full, with 0 B of space left", 1],
      ["the shared directory /home is nearly full, with 3072 MiB of space left", 0],
      ["the shared directory /mail is full, with 0 of its inodes left", 1],
    ],
  );
  assert.ok(component.isUnchecked({ subject: "/hung" }));
});

test("a full slurmDirectory is a problem, because Slurm accepts jobs that it cannot save", async () => {
  const config = { slurmDirectory: "/slurm", exports: [] };
  const component = sharedSpaceComponent(config, silentLog, async () => disk(100, 0));
  await component.start();
  await until("the directory is checked", () => !component.isUnchecked({ subject: "/slurm" }));
  await component.stop();
  assert.deepEqual(
    component.status().problems.map(({ text }) => text),
    ["the shared directory /slurm is full, with 0 B of space left"],
  );
});
