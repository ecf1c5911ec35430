import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { totalmem } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { fileCleanupFile, hugePagesFile, limitsScript } from "../../../../../common/limits.ts";
import {
  parseAmount,
  reservedMemory,
  usersMemoryBytes,
} from "../../../../../server/state/model/settings/limits.ts";
import type { EffectiveSettings } from "../../../../../server/state/model/settings/settings.ts";
import { jobFileProtection } from "../../../../../server/nodes/overlay/files/job-files.ts";
import { limitFiles } from "../../../../../server/nodes/overlay/files/limits.ts";
import { createTemplates } from "../../../../../server/base/template/engine.ts";
import { temporaryDirectory } from "../../../../support/general/temporary.ts";

const templates = createTemplates(
  join(import.meta.dirname, "../../../../../templates/node"),
  "templates/node",
);

function filesOf(settings: EffectiveSettings, limits = true): Map<string, string> {
  const files = limitFiles(templates, { settings, recovery: { limits, reboot: false } });
  return new Map(files.map(({ path, content }) => [path, Buffer.from(content).toString()]));
}

it("follows the head's configuration unless the node has the setting", () => {
  assert.equal(filesOf({}, false).size, 0);
  assert.equal(filesOf({ limits: { enabled: false } }).size, 0);
  assert.ok(filesOf({ limits: { enabled: true } }, false).has(limitsScript));
  assert.ok(!filesOf({ limits: { removeFiles: false } }).has(fileCleanupFile));
});

it("neither sizes nor cleans a directory that has a configured file system", () => {
  const files = filesOf({ filesystems: { "/tmp": {} }, mounts: { "/var/tmp": { type: "tmpfs" } } });
  assert.deepEqual(files.get(limitsScript)?.match(/(?<=^ +size_directory )\S+/gm), ["/dev/shm"]);
  assert.deepEqual(JSON.parse(files.get(fileCleanupFile) ?? ""), {
    directories: ["/dev/shm", "/run/lock"],
    keepSeconds: 30,
  });
});

it("replaces the distribution's rules for systemd-tmpfiles by ones without an age", () => {
  const rules = jobFileProtection.find(({ path }) => path === "/usr/lib/tmpfiles.d/tmp.conf")?.content ?? [];
  assert.match(Buffer.from(rules).toString(), /^q \/tmp .* -\nq \/var\/tmp .* -\n$/);
});

it("leaves out the huge pages of the boot, whatever their size is at a later reload", (t) => {
  const directory = temporaryDirectory(t);
  const script = (filesOf({ limits: { reservedMemory: "1GiB" } }).get(limitsScript) ?? "")
    .replaceAll("/proc/meminfo", join(directory, "meminfo"))
    .replaceAll(hugePagesFile, join(directory, "huge-pages"));
  writeFileSync(join(directory, "limits"), script);
  const usersGibibytes = (huge: number): number => {
    writeFileSync(join(directory, "meminfo"), `MemTotal: ${64 << 20} kB\nHugetlb: ${huge << 20} kB\n`);
    execFileSync("sh", [join(directory, "limits"), directory]);
    const text = readFileSync(join(directory, "user.slice.d/50-provision-limits.conf"), "utf8");
    return Number(/^MemoryMax=(\d+)K$/m.exec(text)?.[1]) / 2 ** 20;
  };
  assert.equal(usersGibibytes(16), 47);
  writeFileSync(join(directory, "huge-pages"), `${16 << 20}\n`);
  assert.equal(usersGibibytes(40), 47);
});

it("leaves a third of a small reserve to the kernel, so that full users' memory does not get a service killed", (t) => {
  const directory = temporaryDirectory(t);
  writeFileSync(
    join(directory, "limits"),
    filesOf({ limits: { reservedMemory: "192MiB" } }).get(limitsScript) ?? "",
  );
  execFileSync("sh", [join(directory, "limits"), directory]);
  const text = readFileSync(join(directory, "system.slice.d/50-provision-limits.conf"), "utf8");
  assert.match(text, /^MemoryMin=131072K\nMemoryLow=196608K$/m);
});

it("reads sizes and percentages, and refuses those that cannot work", () => {
  assert.deepEqual(parseAmount("1.5GiB"), { kibibytes: 1_572_864, percent: 0 });
  assert.deepEqual(parseAmount("90%"), { kibibytes: 0, percent: 90 });
  for (const text of ["0%", "91%", "100%", "05%", "512", "4KiB", "-1GiB", "1GiB;id", ""])
    assert.equal(parseAmount(text), undefined, text);
});

for (const reserved of [undefined, "10%", "900TiB"]) {
  it(`gives systemd the memory limit that the head gives Slurm, with ${reserved ?? "the default"} reserved`, (t) => {
    const directory = temporaryDirectory(t);
    const limits = reserved === undefined ? {} : { processes: 100, reservedMemory: reserved };
    writeFileSync(join(directory, "limits"), filesOf({ limits }).get(limitsScript) ?? "");
    execFileSync("sh", [join(directory, "limits"), directory]);
    for (const unit of ["user.slice", "slurmstepd.scope"]) {
      const text = readFileSync(join(directory, `${unit}.d/50-provision-limits.conf`), "utf8");
      const bytes = Number(/^MemoryMax=(\d+)K$/m.exec(text)?.[1]) * 1024;
      assert.ok(Math.abs(bytes - usersMemoryBytes(totalmem(), reservedMemory(reserved))) <= 1024, text);
      assert.match(text, reserved === undefined ? /^TasksMax=\d{3,}$/m : /^TasksMax=200$/m);
    }
  });
}
