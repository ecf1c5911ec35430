import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import path from "node:path";
import { describe, it } from "node:test";
import type { NfsStatus } from "../../server/netboot/nfs/server.ts";
import {
  address,
  alive,
  client,
  directory,
  ganeshas,
  Head,
  images,
  inNamespace,
  root,
  shared,
  until,
  url,
} from "../support/nfs/ganesha-scene.ts";
import { timeLimit } from "../support/general/time-limit.ts";

const staleHandle = 70;

describe("NFS-Ganesha under the supervisor", timeLimit(180), () => {
  let head: Head;
  let status: NfsStatus;

  it("starts, answers and serves both exports", async () => {
    head = new Head();
    status = await head.answer<NfsStatus>();
    assert.equal(status.state, "running");
    assert.equal(status.backend, "ganesha");
    const checks = await head.ask<{ path: string; ok: boolean }[]>("check");
    assert.deepEqual(checks, [
      { path: images, ok: true },
      { path: shared, ok: true },
    ]);
    assert.equal(statSync(shared).mode & 0o7777, 0o1777);
  });

  it("lets root of a node read a root file system, and write nothing into it", async () => {
    assert.equal(await client("nfs-cat", url(`${root}/secret`)), "of root");
    writeFileSync(path.join(directory, "input"), "written\n");
    const refused = await client("nfs-cp", path.join(directory, "input"), url(`${root}/new`));
    assert.match(refused, /NFS4ERR_ROFS/);
    assert.equal(existsSync(path.join(root, "new")), false);
  });

  it("lets nodes write into the shared directory, root of a node as nobody", async () => {
    const copied = await client("nfs-cp", path.join(directory, "input"), url(`${shared}/file`));
    assert.match(copied, /copied 8 bytes/);
    assert.equal(await client("nfs-cat", url(`${shared}/file`)), "written");
    const { uid, gid } = statSync(path.join(shared, "file"));
    assert.deepEqual({ uid, gid }, { uid: 65534, gid: 65534 });
    writeFileSync(path.join(shared, "of-root"), "mine\n", { mode: 0o600 });
    assert.match(await client("nfs-cat", url(`${shared}/of-root`)), /NFS4ERR_ACCESS/);
  });

  it("believes no mere user of a node who he is", async () => {
    const claim = `${url(`${root}/secret`)}&uid=0&gid=0`;
    assert.equal(await client("nfs-cat", claim), "of root");
    const asUser = await client("setpriv", "--reuid", "1000", "--clear-groups", "nfs-cat", claim);
    assert.doesNotMatch(asUser, /of root/);
    assert.match(asUser, /fail|denied|NFS4ERR/i);
  });

  it("shows a new image version without a reload", async () => {
    const parent = path.join(images, "debian-13");
    assert.doesNotMatch(await client("nfs-ls", url(parent)), /20260102/);
    mkdirSync(path.join(parent, "20260102-00000000/rootfs"), { recursive: true });
    writeFileSync(path.join(parent, "20260102-00000000/rootfs/file"), "second\n");
    const text = await until("the new version", 30, async () => {
      const seen = await client("nfs-cat", url(`${parent}/20260102-00000000/rootfs/file`));
      return seen === "second" ? seen : undefined;
    });
    assert.equal(text, "second");
  });

  it("serves only the nodes, and applies changes without a restart or a failed request", async () => {
    const isServed = async (from: string): Promise<boolean> =>
      (await head.ask<number>(`lookup ${from} ${shared}`)) === 0;
    assert.equal(await isServed("10.77.9.10"), false);
    // Blocks of one, two and four addresses.
    const hosts = [10, 11, 13, 20, 21, 22, 23].map((host) => `10.77.9.${host}`);
    await head.ask(`nodes ${hosts.join(" ")}`);
    await until("the new node", 30, async () => (await isServed("10.77.9.10")) || undefined);
    for (let host = 9; host <= 24; host += 1) {
      const from = `10.77.9.${host}`;
      assert.equal(await isServed(from), hosts.includes(from), from);
    }
    assert.deepEqual(await head.ask(`churn 10.77.9.10 ${root}/secret`), []);
    await head.ask("nodes");
    await until("the removal", 30, async () => !(await isServed("10.77.9.10")) || undefined);
    assert.equal((await head.status()).pid, status.pid);
  });

  it("refuses file handles that lead outside the exports", async () => {
    assert.equal(status.unconfined, false);
    for (const inside of [`${root}/secret`, `${shared}/file`]) {
      assert.equal(await head.ask(`forge ${inside} ${inside}`), 0);
      assert.equal(await head.ask(`forge ${inside} ${directory}/input`), staleHandle);
    }
    assert.equal(await head.ask(`parent ${root} ${images}`), 0);
    assert.notEqual(await head.ask(`parent ${images} ${shared}`), 0);
  });

  it("holds 2,000 connections and still passes its health check", async () => {
    assert.equal(await head.ask("connections 2000"), 2000);
    assert.equal((await head.status()).restarts, 0);
  });

  it("starts a killed server again", async () => {
    const before = Number(status.pid);
    process.kill(before, "SIGKILL");
    status = await until("the restart", 60, async () => {
      const now = await head.status();
      return now.state === "running" && now.pid !== before ? now : undefined;
    });
    assert.equal(status.restarts, 1);
    assert.equal(status.lastExit?.description, "killed by SIGKILL");
    assert.equal(await client("nfs-cat", url(`${root}/secret`)), "of root");
  });

  it("leaves the server running when the head is killed, and the next head takes it over", async () => {
    const pid = Number(status.pid);
    await head.kill();
    assert.equal(alive(pid), true);
    assert.equal(await client("nfs-cat", url(`${root}/secret`)), "of root");
    head = new Head();
    status = await head.answer<NfsStatus>();
    assert.equal(status.pid, pid);
    assert.equal(status.state, "running");
    assert.equal(status.restarts, 0);
  });

  it("notices the end of a server it has taken over", async () => {
    const before = Number(status.pid);
    process.kill(before, "SIGKILL");
    status = await until("the restart", 60, async () => {
      const now = await head.status();
      return now.state === "running" && now.pid !== before ? now : undefined;
    });
    assert.match(status.lastExit?.description ?? "", /a previous head process started it/);
  });

  it("applies other clients to an adopted server without restarting it", async () => {
    await head.kill();
    head = new Head({ nfs: { backend: "auto", clients: "subnet" } });
    assert.equal((await head.answer<NfsStatus>()).pid, status.pid);
    await until(
      "any host of the subnet",
      30,
      async () => (await head.ask(`lookup 10.77.9.99 ${shared}`)) === 0 || undefined,
    );
  });

  it("keeps the unsigned file handles of an earlier release while nodes are running, and reports that", async () => {
    const before = Number(status.pid);
    await head.kill();
    rmSync(path.join(directory, "state/nfs/handle-key"));
    head = new Head({ nodesRunning: true });
    status = await head.answer<NfsStatus>();
    assert.notEqual(status.pid, before);
    assert.equal(alive(before), false);
    assert.partialDeepStrictEqual(status, { unconfined: true, problems: [{ kind: "nfs-handles" }] });
    // These succeed without signing, so the refusals above are meaningful.
    assert.equal(await head.ask(`forge ${root}/secret ${directory}/input`), 0);
    assert.equal(await head.ask(`parent ${images} ${shared}`), 0);
  });

  it("serves more exports with their own access, and starts without one that is missing", async () => {
    const exports = ["home", "software", "missing"].map((name) => ({
      path: path.join(directory, name),
      access: name === "software" ? "ro" : "rw",
      rootSquash: true,
    }));
    const [home = "", software = "", missing] = exports.map((each) => each.path);
    for (const each of [home, software]) await inNamespace("install", ["-d", "-m", "1777", each]);
    await head.kill();
    head = new Head({ exports });
    status = await head.answer<NfsStatus>();
    assert.deepEqual([status.state, status.message], ["running", `not exported: ${missing} does not exist`]);
    assert.partialDeepStrictEqual(status.problems, [{ kind: "exports" }]);
    const copy = (to: string): Promise<string> =>
      client("nfs-cp", path.join(directory, "input"), url(`${to}/file`));
    assert.match(await copy(home), /copied 8 bytes/);
    assert.equal(statSync(path.join(home, "file")).uid, 65534);
    assert.match(await copy(software), /NFS4ERR_ROFS/);
  });

  it("leaves nothing behind when it is stopped in order", async () => {
    const pid = Number(status.pid);
    status = await head.ask<NfsStatus>("stop");
    await head.process;
    assert.equal(status.state, "stopped");
    assert.equal(alive(pid), false);
    assert.equal(await ganeshas(), "");
    assert.equal(existsSync(path.join(directory, "state/nfs/child.json")), false);
  });

  it("does not start without signatures while no node is running", async () => {
    const stateDirectory = path.join(directory, "unsigned");
    const programs = path.join(directory, "programs");
    mkdirSync(programs);
    const start = (): Promise<{ error: string }> =>
      new Head({ stateDirectory }, [`PATH=${programs}:${process.env["PATH"]}`]).answer();
    writeFileSync(path.join(programs, "cc"), "#!/bin/sh\nexit 1\n", { mode: 0o755 });
    assert.match((await start()).error, /^cannot compile the library that signs/);
    // The dynamic linker ignores the empty library that this compiler writes.
    writeFileSync(path.join(programs, "cc"), '#!/bin/sh\nwhile [ "$1" != -o ]; do shift; done\n: >"$2"\n');
    assert.match((await start()).error, /has not loaded the library that signs/);
    assert.equal(await ganeshas(), "");
  });

  it("names the process that has its port", async () => {
    const code = `require("net").createServer().listen(2049, "${address}", () => console.log("ready"))`;
    const other = inNamespace(process.execPath, ["-e", code]);
    await once(other.stdout, "data");
    head = new Head();
    const failed = await head.answer<{ error: string; hint: string }>();
    other.kill("SIGKILL");
    await other;
    assert.match(failed.error, /^NFS port 2049 is already in use by \S+ \(process \d+\)$/);
    assert.match(failed.hint, /ports\.nfs/);
  });
});
