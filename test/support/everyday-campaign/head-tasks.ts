import assert from "node:assert/strict";
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { resolveAt } from "./outside.ts";
import { nodes, pick, reboot, runningNodes, type Scene, switchOn, type Task, withHolders } from "./scene.ts";

export async function backUp(scene: Scene): Promise<void> {
  const file = scene.admin.path(`backup-${scene.step}.db`);
  await scene.admin.run("backup", file);
  const boots = new Map([...scene.judge.running].map(([machine, { boot }]) => [machine, boot]));
  scene.backup = { file, boots, inventory: scene.admin.copyOfInventory() };
}

async function whileStopped(
  { site, admin }: Scene,
  signal: "SIGTERM" | "SIGKILL",
  act?: () => Promise<void>,
): Promise<void> {
  await site.stopHead(signal);
  assert.ok((await admin.query("status", "--check")).status !== 0, "status --check passes without a head");
  await act?.();
  await site.startHead();
}

/** Follows "Restore" in docs/backups.md, after damage to the database. */
async function restore(scene: Scene): Promise<void> {
  const { site, admin, judge, work, backup } = scene;
  const lifeIn = ({ nodes: entries }, machine) => entries.get(machine)?.life;
  const added = runningNodes(scene).filter(
    (each) => lifeIn(backup.inventory, each) !== lifeIn(admin.inventory, each),
  );
  const unknown = runningNodes(scene).filter((machine) => {
    const [running, noted] = [judge.running.get(machine), admin.inventory.nodes.get(machine)];
    return (
      backup.boots.get(machine) !== running.boot &&
      (running.name !== noted.name || running.address !== noted.ip)
    );
  });
  const cycled = unknown.length === 0 ? [] : withHolders(scene, [...unknown, ...added]);
  for (const machine of [...added, ...cycled]) await work.finish(machine);
  await whileStopped(scene, "SIGTERM", async () => {
    writeFileSync(join(site.head.stateDirectory, "provision.db"), Buffer.alloc(16_384), { flag: "r+" });
    await admin.onHead("provision", "restore", backup.file);
    await admin.applyClusterFile();
  });
  scene.history.clear();
  const { drained = [], undrained = [] } = Object.groupBy(nodes(scene), (machine) =>
    admin.drained.has(machine) ? "drained" : "undrained",
  );
  if (drained.length > 0) await admin.run("drain", admin.range(drained), "--no-wait");
  if (undrained.length > 0) await admin.run("undrain", admin.range(undrained));
  for (const machine of cycled) await judge.release(machine);
  if (cycled.length > 0) await admin.run("power", "cycle", admin.range(cycled));
  else if (added.length > 0) await reboot(scene, added, "--power-cycle");
  // The restored head expects the nodes that ran at the time of the backup.
  for (const machine of nodes(scene))
    if (backup.boots.has(machine) && !admin.inUse.has(machine)) await switchOn(scene, machine);
}

/** Follows "Move to a new head" in docs/backups.md. */
async function replaceHead(scene: Scene): Promise<void> {
  const { site, admin, judge } = scene;
  const { stateDirectory } = site.head;
  await backUp(scene);
  for (const machine of runningNodes(scene)) await judge.release(machine);
  await whileStopped(scene, "SIGTERM", async () => {
    // The compiled programs stay, because a new head would only compile the same ones again.
    for (const name of readdirSync(stateDirectory).filter((each) => each !== "native"))
      rmSync(join(stateDirectory, name), { recursive: true });
    await admin.onHead("provision", "restore", scene.backup.file);
  });
  // The command may fail for the file server. The judge checks what it has done.
  await admin.attempt("reboot", "all", "--power-cycle");
  for (const machine of nodes(scene)) if (machine.isOn()) admin.inUse.add(machine);
}

/** The tasks of the manual's index that concern the head. */
export const headTasks: Record<string, Task<never>> = {
  "rotate a secret": {
    weight: 3,
    async run(scene) {
      await scene.admin.run("rotate", ...pick(scene, [["host-key", "all"], ["gossip-key"], ["authority"]]));
      // The manual requires a new backup, because an older one has the old secret.
      await backUp(scene);
    },
  },
  "back up": { weight: 3, run: backUp },
  restore: { weight: 2.5, run: restore },
  "restart the head": { weight: 3, run: (scene) => whileStopped(scene, "SIGTERM") },
  "kill the head": { weight: 1, run: (scene) => whileStopped(scene, "SIGKILL") },
  "replace the head": { weight: 1, run: replaceHead },
  "lose a DNS packet": {
    weight: 2,
    run: async ({ site }) => void (await resolveAt(site.head, ["lost.example.test"])),
  },
};
