import assert from "node:assert/strict";
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { execa } from "execa";
import type { HistoryEntryResponse } from "../../server/state/model/responses/changes.ts";
import type { StatusResponse } from "../../server/state/model/responses/head.ts";
import { createHeadProcess, type HeadProcess } from "../support/head/head-process.ts";
import { listFromHead, readFromHead } from "../support/head/head-socket.ts";
import { createRack } from "../support/network/netns.ts";

/** Starts a head whose state directory is a file system of 16 MiB. */
async function startHead(t: TestContext): Promise<{ head: HeadProcess; socket: string; state: string }> {
  const directory = mkdtempSync(join(tmpdir(), "provision-test-"));
  const state = join(directory, "state");
  mkdirSync(state);
  await execa("mount", ["-t", "tmpfs", "-o", "size=16m", "tmpfs", state]);
  const rack = await createRack({ clients: [] });
  const head = createHeadProcess(rack, directory, { nfsBackend: "none" });
  t.after(async () => {
    await head.stop("SIGKILL");
    await rack.dispose();
    await execa("umount", ["--lazy", state]);
    rmSync(directory, { recursive: true });
  });
  await head.start();
  return { head, socket: join(directory, "api.sock"), state };
}

test("a full disk is named in errors and in status, and the head recovers when space is freed", async (t) => {
  const { head, socket, state } = await startHead(t);
  const degraded = async (): Promise<string[]> => {
    const { parts } = await readFromHead<StatusResponse>(socket, "/api/v1/status");
    return parts.filter((part) => part.state === "degraded").map(({ name }) => name);
  };
  // The disk has 16 MiB, so the head warns before it is full.
  assert.match(
    (await head.provision("status", "--check")).stdout,
    /^problem +the disk of \S+ is nearly full/m,
  );
  assert.throws(() => writeFileSync(join(state, "filler"), Buffer.alloc(17 << 20)), { code: "ENOSPC" });
  for (const words of [["add-node", "n[1-50]"], ["backup"]]) {
    const { exitCode, stderr } = await head.provision(...words);
    assert.equal(exitCode, 1);
    assert.match(stderr, /^provision: cannot write .*: the disk is full\ntry: free up space/);
  }
  const status = await head.provision("status");
  assert.equal(status.exitCode, 1);
  assert.match(status.stdout, /^problem +.*the disk is full.*^database +degraded /ms);
  assert.deepEqual(await degraded(), ["schedules", "database"]);

  rmSync(join(state, "filler"));
  assert.equal((await head.provision("add-node", "n[1-50]")).exitCode, 0);
  assert.equal((await head.provision("backup")).exitCode, 0);
  assert.deepEqual(await degraded(), []);
});

test("the history records the user that the kernel reports, whatever name the client sends", async (t) => {
  const { head, socket } = await startHead(t);
  // In place of a membership in the group "provision".
  chmodSync(head.directory, 0o711);
  chmodSync(socket, 0o666);
  for (const [uid, claimed] of [
    [65_534, "root"],
    [54_321, "root"],
    [0, "alice (as root)"],
  ] as const) {
    const headers = ["-H", `x-provision-user: ${claimed}`, "-H", "content-type: application/json"];
    const request = [...headers, "-d", `{"name":"g${uid}"}`, "http://localhost/api/v1/groups"];
    await execa("curl", ["-sSf", "--unix-socket", socket, ...request], { uid, gid: uid, cwd: "/" });
  }
  const changes = await listFromHead<HistoryEntryResponse>(socket, "/api/v1/history");
  assert.deepEqual(
    changes.map(({ user }) => user),
    ["alice (as root)", "uid 54321", "nobody"],
  );
});

test("while the state disk is full, a backup to another disk works and a token stays removed", async (t) => {
  const { head, state } = await startHead(t);
  const succeed = async (...words: string[]): Promise<string> => {
    const { exitCode, stdout, stderr } = await head.provision(...words);
    assert.equal(exitCode, 0, stderr);
    return stdout;
  };
  const fill = (name: string): void =>
    assert.throws(() => writeFileSync(join(state, name), Buffer.alloc(17 << 20)), { code: "ENOSPC" });
  await succeed("add-node", "n1");
  for (const name of ["first", "second", "kept"]) await succeed("add-token", name, "--role", "viewer");
  const tokens = async (): Promise<string[] | null> =>
    (await succeed("list-tokens")).match(/^(?:first|second|kept)/gm);

  fill("filler");
  await succeed("remove-token", "first");
  await succeed("backup", join(head.directory, "running.db"));
  await head.stop("SIGKILL");
  assert.deepEqual(await tokens(), ["kept", "second"]);
  fill("more");
  await succeed("remove-token", "second");
  await succeed("backup", join(head.directory, "stopped.db"));

  for (const name of ["filler", "more"]) rmSync(join(state, name));
  assert.deepEqual(await tokens(), ["kept"]);
  assert.deepEqual(
    readdirSync(state).filter((name) => name.startsWith("token-")),
    [],
  );
  await succeed("restore", join(head.directory, "stopped.db"));
  assert.deepEqual(await tokens(), ["kept"]);
  assert.match(await succeed("list-backups", join(head.directory, "running.db"), "--json"), /"nodes": 1/);
});
