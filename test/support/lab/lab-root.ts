import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { StatusResponse } from "../../../server/state/model/responses/head.ts";
import { type BootLab, eventually, expectSuccess, imageStore } from "./boot-lab.ts";
import { readFromHead } from "../head/head-socket.ts";

/** Stops the lab's head cleanly, which also stops its NFS server. */
export async function stopHead({ paths, status }: BootLab): Promise<void> {
  const { pid } = await readFromHead<StatusResponse>(paths.socket, "/api/v1/status");
  process.kill(pid, "SIGTERM");
  await eventually("the head has stopped", 90, async () => (await status()).head === "stopped" || undefined);
}

/** Both debian-13 and busybox have this module, and no lab node loads it. */
const unusedFile = "usr/lib/modules/*/kernel/fs/xfs/xfs.ko.xz";

/**
 * Runs `interrupt`, which must stop the head, and starts the head again. Asserts that the nodes then read a file that they have not cached,
 * and report again. Returns a sentence with the time that the read took.
 */
export async function readsAgainAfter(
  rack: BootLab,
  nodes: readonly string[],
  interrupt: () => Promise<void>,
): Promise<string> {
  const { lab, on, nodeOf } = rack;
  const [original = ""] = globSync(join(imageStore, "debian-13/current/rootfs", unusedFile));
  const expected = createHash("md5").update(readFileSync(original)).digest("hex");
  for (const node of nodes) await on(node, "md5sum </dev/null");
  await interrupt();
  const reads = nodes.map(async (node) => ({
    sum: await on(node, `md5sum /${unusedFile}`),
    atMs: Date.now(),
  }));
  expectSuccess(await lab("head", "start"), ["head start"]);
  const startedAtMs = Date.now();
  const results = await Promise.all(reads);
  for (const { sum } of results) assert.equal(sum.split(" ")[0], expected);
  for (const node of nodes) {
    await eventually(`${node} reports again`, 120, async () => {
      const { phase, lastHeartbeatMs = 0 } = await nodeOf(node);
      return (phase === "up" && lastHeartbeatMs > startedAtMs) || undefined;
    });
  }
  const times = results.map(({ atMs }, index) => `${nodes[index]} ${atMs - startedAtMs} ms`);
  return `reads ended after the head's start: ${times.join(", ")}`;
}
