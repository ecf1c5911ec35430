import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { execa } from "execa";
import pLimit from "p-limit";
import { bootLab, checkout, command, eventually, imageStore } from "../support/lab/boot-lab.ts";
import { consoleShells } from "../support/lab/console-shells.ts";
import { labBuild, writeProgram } from "../support/lab/lab-build.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { inTurns, setRunning } from "../support/lab/time-slices.ts";

// All sixteen nodes of vagrant/cabinet.yaml. They boot debian-13, because the busybox image cannot set up arrays.
const cluster = bootLab(`cabinet-${process.pid}`);
const { lab, name, nodeOf, paths } = cluster;
const on = consoleShells(paths);
const names = Array.from({ length: 16 }, (_, index) => `n${String(index + 1).padStart(3, "0")}`);
after(() => lab("down"));

const groupsOf = (nodes, count) => Object.values(Object.groupBy(nodes, (_, index) => index % count));

/**
 * The disks are smaller than in the file, because an emulated machine needs hours to synchronize a RAID 5 of 24 GB.
 * The bonds send fewer ARP requests, because each one interrupts all 96 emulated NICs. The clock check is off,
 * because the clock of a paused machine falls behind.
 */
const cabinet = readFileSync(join(checkout, "vagrant/cabinet.yaml"), "utf8")
  .replace("size: 17GB-19GB", "size: 134MB")
  .replace("      interfaces:\n", "      healthChecks: { clock: { enabled: false } }\n$&")
  .replace("size: 6GB", "size: 40MB")
  .replace("arp_interval: 500,", "arp_interval: 5000,");

test("all nodes are up at once, with their bonds and arrays", timeLimit(5400), async (t) => {
  const file = join(temporaryDirectory(t), "cabinet.yaml");
  writeFileSync(file, cabinet);
  const flags = ["--nodes", "16", "--no-wait", "--image-store", imageStore];
  await execa(command, ["lab", "up", "--name", name, file, ...flags]);
  // Only two machines run at a time, until all have booted.
  await setRunning(paths, names, false);
  await pLimit(2).map(names, async (node) => {
    await setRunning(paths, [node], true);
    await cluster.waitForPhase(node, 900, "up");
    // After each pause, chronyd would step the clock, which takes most of the CPU time that a slowed node gets.
    await on(node, "systemctl stop chrony");
    await setRunning(paths, [node], false);
  });
  // The agents now connect to each other, which takes 120 TLS handshakes.
  await inTurns(paths, groupsOf(names, 7), () =>
    on(
      "n009",
      "until [ $(ss -Htn state established 'sport 7946 or dport 7946' | wc -l) -ge 15 ]; do sleep 5; done; sleep 10",
    ),
  );

  const expected = names.map((node, index) =>
    [node, "up", "bond0", ...(index < 8 ? ["fast 0", "safe 5", "/data", "/scratch"] : [])].join(),
  );
  let found;
  // With more than three groups, the heartbeats would be too far apart for the head.
  await inTurns(paths, groupsOf(names, 3), () =>
    eventually(
      "every node is up, with its bond and arrays",
      600,
      async () => {
        found = (await Promise.all(names.map(nodeOf))).map((node) =>
          [
            node.name,
            node.phase,
            ...(node.bonds ?? []).filter((bond) => bond.active).map((bond) => bond.name),
            ...(node.storage?.arrays ?? []).map((array) => `${array.name} ${array.level}`),
            ...(node.storage?.filesystems ?? [])
              .filter((each) => each.mounted)
              .map((each) => each.target)
              .sort(),
          ].join(),
        );
        return found.join() === expected.join() || undefined;
      },
      async () => found.join("\n"),
    ),
  );
});

/**
 * A slowed node would let its NFS lease expire, and its jobs would get I/O errors. Each lookup of a new name renews the
 * lease. The loop starts no program, because that takes too long on a busy node.
 */
const renewLease = "exec 3<> <(:); while :; do read -t 1 -u 3; test -e /shared/absent-$((++n)); done";

test("mpmake spreads one build over at least 14 nodes", timeLimit(4000), async (t) => {
  const build = labBuild({ on, paths });
  writeProgram(build.tree, 31, 4);
  await build.prepare();
  const expected = await build.expectedDigest();
  const recording = join(paths.shared, "load.jsonl");
  // The node that runs make starts every job, so it shares its turn with only one other.
  const groups = [names.slice(0, 2), ...groupsOf(names.slice(2), 2)];
  const status = await inTurns(paths, groups, async () => {
    await Promise.all(names.map((node) => on(node, `nice -n -20 bash -c '${renewLease}' &`)));
    await on("n009", "systemd-run sh -c 'mon --json --interval 3 >/shared/load.jsonl'");
    await build.start("n001");
    return await build.exitStatus(1500);
  });

  assert.equal(status, "0", build.log());
  assert.equal(build.digest(), expected);
  const hosts = [...build.compiledOn()].filter((host) => names.includes(host)).sort();
  t.diagnostic(`compiled on ${hosts.join(" ")}`);
  assert.ok(hosts.length >= 14, build.log());

  // The README shows this picture: the sample in which most nodes are busy.
  const busy = (line) => JSON.parse(line).members.filter(({ runnable }) => runnable >= 80).length;
  const samples = readFileSync(recording, "utf8").split("\n").slice(0, -1);
  const sample = join(paths.shared, "sample.jsonl");
  writeFileSync(sample, `${samples.toSorted((one, other) => busy(other) - busy(one))[0]}\n`);
  const env = { LC_ALL: "C", COLUMNS: "100", LINES: "14" };
  const picture = await execa(join(checkout, "scripts/mon"), ["--once", "--from", sample], { env });
  t.diagnostic(`\n${picture.stdout}`);
});
