import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { TestContext } from "node:test";
import { execa, execaSync } from "execa";
import { createHeadPair } from "../support/standby/head-pair.ts";
import { until } from "../support/general/until.ts";
import { thisCheckout } from "./head.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { goal, ours, type Row } from "./report.ts";
import { cpuSecondsIn, pause } from "./workplace.ts";

const roles = ["active head", "standby", "witness"] as const;
const goals = { gigabytesPerDay: 0.5, percent: 4 };
const writesCase = (role: string): string => `idle pair, disk writes of the ${role}`;
const cpuCase = (role: string): string => `idle pair, CPU of the ${role} with its etcd`;

/** A round covers the longest period of the heads' regular tasks. */
const roundMs = 61_000;

type Member = { role: string; namespace: string; disk: Disk };
type Disk = { writtenBytes: () => Promise<number> };

/** Measures a pair with 2,000 nodes that are switched off. */
export async function idlePairSuite({ workplace, quick, rounds = quick ? 1 : 3 }: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  const cleanups: (() => unknown)[] = [];
  const context = { after: (cleanup: () => unknown) => void cleanups.push(cleanup) } as TestContext;
  try {
    workplace.say("idle-pair, starting the heads");
    const members = await startPair(context);
    // The standby compares the databases within a minute of the last change.
    await pause(roundMs + 10_000);
    for (let round = 1; round <= rounds; round++) {
      workplace.say(`idle-pair, round ${round} of ${rounds}`);
      await Promise.all(members.map((each) => measure(each, measurements)));
      for (const role of roles) measurements.add(writesCase(role), goal, "GB/day", goals.gigabytesPerDay);
      for (const role of roles.slice(0, 2))
        measurements.add(cpuCase(role), goal, "% of a core", goals.percent);
    }
  } catch (error) {
    measurements.fail(ours, error);
  } finally {
    for (const cleanup of cleanups) await cleanup();
  }
  return measurements.rows("idle-pair").toSorted((left, right) => left.case.localeCompare(right.case));
}

async function measure({ role, namespace, disk }: Member, measurements: Measurements): Promise<void> {
  const read = async () => ({
    bytes: await disk.writtenBytes(),
    cpu: await cpuSecondsIn(namespace),
    atMs: performance.now(),
  });
  const before = await read();
  await pause(roundMs);
  const after = await read();
  const seconds = (after.atMs - before.atMs) / 1000;
  measurements.add(
    writesCase(role),
    ours,
    "GB/day",
    (((after.bytes - before.bytes) / seconds) * 86_400) / 1e9,
  );
  measurements.add(cpuCase(role), ours, "% of a core", (100 * (after.cpu - before.cpu)) / seconds);
}

async function startPair(context: TestContext): Promise<Member[]> {
  // The disks must be unmounted before the pair's directory is deleted.
  const mounts: string[] = [];
  const unmount = (): void =>
    mounts.splice(0).forEach((each) => execaSync("umount", ["--lazy", each], { reject: false }));
  context.after(unmount);
  process.once("exit", unmount);
  const { rack, heads, witness, ready } = await createHeadPair(context);
  const disks = new Map<unknown, Disk>();
  for (const machine of [...heads, witness]) disks.set(machine, await mountDisk(machine.member, mounts));
  // The tests' witness is only an etcd, and a real one also responds to the heads.
  const config = join(witness.member.directory, "provision.yaml");
  writeFileSync(config, `witness: true\nstateDirectory: ${witness.member.stateDirectory}\n`);
  const serve = [join(thisCheckout, "scripts/provision"), "--config", config, "serve"];
  void rack.spawn(witness.member.host, serve, { stdio: "ignore" });
  witness.start = async () => undefined;
  const { active, standby } = await ready();
  const range = { range: "n[1-2000]", macs: [{ start: "52:54:01:00:00:01" }], ip: { start: "10.77.1.1" } };
  await active.call("POST", "/api/v1/nodes", range);
  await until(
    "a pair that can fail over",
    async () => (await active.call<{ canFailOver: boolean }>("GET", "/api/v1/heads")).canFailOver,
  );
  return [active, standby, witness].map((machine, at) => ({
    role: roles[at] ?? "",
    namespace: machine.member.host.namespace,
    disk: disks.get(machine) as Disk,
  }));
}

/** Moves a state directory to ext4 on a loop device, whose counter includes the journal as that of a real disk does. */
async function mountDisk({ stateDirectory }: { stateDirectory: string }, mounts: string[]): Promise<Disk> {
  // The heads copy all files in the directory of the configuration to each other.
  const [image, copy] = ["disk", "copy"].map((name) => `${join(stateDirectory, "..")}.${name}`) as [
    string,
    string,
  ];
  cpSync(stateDirectory, copy, { recursive: true });
  await execa("mkfs.ext4", ["-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", "-d", copy, image, "4G"]);
  await execa("mount", ["-o", "loop", image, stateDirectory]);
  mounts.push(stateDirectory);
  const { stdout: device } = await execa("findmnt", ["--noheadings", "--output", "SOURCE", stateDirectory]);
  return {
    writtenBytes: async () => {
      await execa("sync", ["--file-system", stateDirectory]);
      // The seventh field is the number of sectors written (Documentation/block/stat.rst).
      return (
        512 *
        Number(
          readFileSync(`/sys/block/${basename(device)}/stat`, "utf8")
            .trim()
            .split(/\s+/)[6],
        )
      );
    },
  };
}
