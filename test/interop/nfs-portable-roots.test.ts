import assert from "node:assert/strict";
import { closeSync, cpSync, mkdirSync, openSync, writeSync } from "node:fs";
import path from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { mountPointOf, type RootFile } from "../../server/netboot/nfs/root-mounts.ts";
import type { NfsStatus } from "../../server/netboot/nfs/server.ts";
import { directory, Head, until } from "../support/nfs/ganesha-scene.ts";

/** Beyond 4 GiB, so that offsets need 64 bits. The files are sparse. */
const markOffset = 5 * 2 ** 30 - 8;
const mark = Buffer.from("the mark");
const nfs = { backend: "ganesha", clients: "nodes", portableRoots: true };

/** Creates one machine's copy of a root file. */
function copyOf(machine: string, version: string): RootFile {
  const squashfs = path.join(directory, machine, "images", version, "rootfs.squashfs");
  mkdirSync(path.dirname(squashfs), { recursive: true });
  const file = openSync(squashfs, "w");
  writeSync(file, mark, 0, mark.length, markOffset);
  closeSync(file);
  return { name: "portable", version, squashfs, verity: { rootHash: "ab".repeat(32), dataBytes: 4096 } };
}

/** Each head has a mount namespace of its own, as if it were another machine. */
async function startHead(machine: string, overrides: object, prefix: string[] = []): Promise<Head> {
  const places = {
    imageStore: path.join(directory, machine, "images"),
    stateDirectory: path.join(directory, machine, "state"),
  };
  const head = new Head({ ...places, nfs, ...overrides }, prefix);
  const status = await head.answer<NfsStatus>();
  assert.equal(status.state, "running", JSON.stringify(status));
  return head;
}

async function stop(head: Head): Promise<void> {
  await head.ask("stop");
  await head.process;
}

const exported = (root: RootFile): string => `${mountPointOf(root)}/rootfs.squashfs`;

const handleOf = (head: Head, file: string): Promise<string> =>
  until(
    `a handle of ${file}`,
    30,
    async () => (await head.ask<string | null>(`handle ${file}`)) ?? undefined,
  );

async function waitUntilReleased({ squashfs = "" }: RootFile): Promise<void> {
  const isFree = async (): Promise<true | undefined> =>
    (await execa("losetup", ["--associated", squashfs])).stdout === "" || undefined;
  await until(`no loop device holds ${squashfs}`, 30, isFree);
}

test("a second head reads with the file handle of the first, from its own copy", async () => {
  const original = copyOf("a", "1");
  const first = await startHead("a", { roots: [original] });
  const handle = await handleOf(first, exported(original));
  const plainHandle = await handleOf(first, original.squashfs ?? "");
  await stop(first);
  await waitUntilReleased(original);

  cpSync(path.join(directory, "a/state/nfs/handle-key"), path.join(directory, "b/state/nfs/handle-key"));
  // Another version takes the loop devices that the first head used.
  const second = await startHead("b", { roots: [copyOf("b", "0"), copyOf("b", "1")] });
  assert.equal(await second.ask(`read ${handle} ${markOffset}`), mark.toString("hex"));
  assert.equal(await handleOf(second, exported(original)), handle);
  assert.notEqual(await handleOf(second, path.join(directory, "b/images/1/rootfs.squashfs")), plainHandle);
  await stop(second);
});

test("versions are exported and released while the server runs, and the others keep their handles", async () => {
  const [kept, passing, last] = [copyOf("c", "1"), copyOf("c", "2"), copyOf("c", "3")];
  const head = await startHead("c", { roots: [kept] });
  const handle = await handleOf(head, exported(kept));
  assert.deepEqual((await head.ask<object[]>("check")).at(-1), { path: mountPointOf(kept), ok: true });
  const handles = new Map<RootFile, string>();
  for (const root of [passing, last, passing]) {
    await head.ask(`roots ${JSON.stringify([kept, root])}`);
    const added = await handleOf(head, exported(root));
    assert.equal(await head.ask(`read ${added} ${markOffset}`), mark.toString("hex"));
    assert.equal(added, handles.getOrInsert(root, added));
    await head.ask(`roots ${JSON.stringify([kept])}`);
    await waitUntilReleased(root);
  }
  assert.equal(await head.ask(`read ${handle} ${markOffset}`), mark.toString("hex"));
  await stop(head);

  // A server that starts with the version issues the handle that a reload has issued.
  const restarted = await startHead("c", { roots: [last] });
  assert.equal(await handleOf(restarted, exported(last)), handles.get(last));
  await stop(restarted);
});

test("running nodes keep their root after the option is turned off, and new boots use the image store", async () => {
  const root = copyOf("d", "1");
  await stop(await startHead("d", { roots: [root] }));
  const off = { roots: [root], nfs: { ...nfs, portableRoots: false } };
  const head = await startHead("d", { ...off, nodesRunning: true });
  await handleOf(head, exported(root));
  assert.deepEqual(await head.ask(`roots ${JSON.stringify([root])}`), [root.squashfs]);
  await stop(head);
  const idle = await startHead("d", off);
  assert.equal(await idle.ask(`handle ${exported(root)}`), null);
  await stop(idle);
});

test("a head without loop devices serves the root file from the image store, and reports why", async () => {
  const root = copyOf("e", "1");
  const container = 'mount -t tmpfs none /dev && mknod -m 666 /dev/null c 1 3 && exec "$@"';
  const head = await startHead("e", { roots: [root] }, ["sh", "-c", container, "sh"]);
  assert.deepEqual(await head.ask(`roots ${JSON.stringify([root])}`), [root.squashfs]);
  assert.match(
    (await head.status()).message ?? "",
    /cannot take over the nodes that boot portable@1: losetup/,
  );
  await handleOf(head, root.squashfs ?? "");
  await stop(head);
});
