import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { after, describe, it } from "node:test";
import { AppError } from "../../../../server/base/lib/errors.ts";
import type { Ipv4 } from "../../../../server/base/lib/ipv4.ts";
import type { NfsClients } from "../../../../server/netboot/nfs/clients.ts";
import { type ExportedDirectory, exportsOf } from "../../../../server/netboot/nfs/exports.ts";
import { kernelBackend } from "../../../../server/netboot/nfs/kernel.ts";
import { groupsVersion } from "../../../../server/netboot/nfs/server.ts";

const directory = mkdtempSync(path.join(tmpdir(), "provision-kernel-nfs-"));
after(() => rmSync(directory, { recursive: true, force: true }));

const exports = exportsOf({
  address: "10.0.1.1" as Ipv4,
  imageStore: "/srv/images",
  sharedDirectory: "/srv/shared",
  stateDirectory: "/var/lib/provision",
  ports: { dhcp: 67, bootServer: 4011, tftp: 69, http: 8080, nfs: 2049 },
});

function clientsOf(connections: number, ...bases: string[]): NfsClients {
  return { connections, subnets: bases.map((base) => ({ base: base as Ipv4, bits: 24 })) };
}

let machines = 0;

/** A machine that records every command, and behaves as its kernel would. */
function machine(options: { loaded?: boolean; threads?: number; portlist?: string; failing?: string } = {}) {
  machines += 1;
  const control = path.join(directory, `nfsd-${machines}`);
  const state = path.join(directory, `state-${machines}`);
  const exportsFile = path.join(directory, `exports.d-${machines}`, "provision.exports");
  const mainFile = path.join(directory, `exports-${machines}`);
  const commands: string[] = [];
  const current = {
    clients: clientsOf(66, "10.0.1.0", "10.0.2.0"),
    elapsedMs: 0,
    revision: 0,
    isInUse: false,
    errors: [] as string[],
    service: { isEnabled: false, activity: "stopped" },
  };
  const setThreads = (count: number): void => writeFileSync(path.join(control, "threads"), `${count}\n`);
  const load = (): void => {
    mkdirSync(control);
    writeFileSync(path.join(control, "portlist"), options.portlist ?? "");
    writeFileSync(path.join(control, "max_connections"), "0\n");
    setThreads(options.threads ?? 0);
  };
  if (options.loaded !== false) load();
  const backendOn = (port: number, more: ExportedDirectory[] = []) =>
    kernelBackend({
      exports: { ...exports, port, directories: [...more, ...exports.directories] },
      clients: () => current.clients,
      groupsVersion: () => groupsVersion({ revision: () => current.revision, errors: () => current.errors }),
      directory: state,
      control,
      skipsGrace: true,
      cpus: 8,
      files: { own: exportsFile, main: mainFile, table: path.join(state, "etab") },
      service: async () => current.service,
      elapsedMs: () => current.elapsedMs,
      isInUse: () => current.isInUse,
      run: async ({ file, args }) => {
        const line = [file, ...args].join(" ");
        commands.push(line);
        if (options.failing !== undefined && line.startsWith(options.failing)) {
          return { exitCode: 1, output: "exportfs: /srv/images does not support NFS export\n" };
        }
        if (file === "mount") load();
        if (file === "rpc.nfsd") setThreads(Number(args.at(-1)));
        return { exitCode: 0, output: "" };
      },
    });
  return {
    backend: backendOn(exports.port),
    backendOn,
    commands,
    setThreads,
    state,
    exportsFile,
    mainFile,
    current,
    control,
  };
}

const publish = [
  /^exportfs -o ro,\S+ 10\.0\.1\.0\/24:\/srv\/images 10\.0\.2\.0\/24:\/srv\/images$/,
  /^exportfs -o rw,\S+ 10\.0\.1\.0\/24:\/srv\/shared 10\.0\.2\.0\/24:\/srv\/shared$/,
];
const startThreads = "rpc.nfsd -N 3 -V 4 -H 10.0.1.1 -p 2049 -G 10 -L 120 16";

function assertCommands(actual: readonly string[], expected: readonly (string | RegExp)[]): void {
  assert.equal(actual.length, expected.length, actual.join("\n"));
  for (const [index, pattern] of expected.entries()) {
    if (typeof pattern === "string") assert.equal(actual[index], pattern);
    else assert.match(actual[index] ?? "", pattern);
  }
}

describe("the kernel's NFS server", () => {
  it("is loaded, told what to export and started, in this order", async () => {
    const { backend, commands } = machine({ loaded: false });
    await backend.prepare();
    assertCommands(commands, ["modprobe nfsd", "mount -t nfsd nfsd /proc/fs/nfsd", ...publish, startThreads]);
    assert.deepEqual(backend.command, {
      file: "rpc.mountd",
      args: ["-F", "-N", "3", "-V", "4", "-u", "-t", "1"],
    });
  });

  it("trusts root for images only, and users of privileged ports only", async () => {
    const { backend, commands } = machine();
    await backend.prepare();
    const [images = "", shared = ""] = commands;
    const optionsOf = (line: string): Set<string> => new Set((line.split(" ")[2] ?? "").split(","));
    for (const option of ["ro", "no_root_squash", "secure", "sec=sys", "subtree_check"]) {
      assert.ok(optionsOf(images).has(option), option);
    }
    for (const option of ["rw", "root_squash", "secure", "anonuid=65534", "anongid=65534", "subtree_check"]) {
      assert.ok(optionsOf(shared).has(option), option);
    }
    const identities = [images, shared].map(
      (line) => /fsid=([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})/.exec(line)?.[1],
    );
    assert.equal(new Set(identities).size, 2);
    assert.ok(!identities.includes(undefined));
  });

  it("has its exports in a file, too, for whoever reads all of them again", async () => {
    const { backend, commands, exportsFile } = machine();
    await backend.prepare();
    // exportfs -o OPTIONS CLIENT:PATH
    const lines = commands.slice(0, publish.length).flatMap((line) => {
      const [, , options, ...targets] = line.split(" ");
      return targets.map((target) => `${target.split(":").toReversed().join(" ")}(${options})\n`);
    });
    assert.equal(readFileSync(exportsFile, "utf8"), lines.join(""));
    rmSync(exportsFile);
    await backend.repair();
    assert.equal(readFileSync(exportsFile, "utf8"), lines.join(""));
    await backend.release();
    assert.equal(existsSync(exportsFile), false);
  });

  it("is stopped at the end, and nothing stays exported", async () => {
    const { backend, commands } = machine();
    await backend.prepare();
    commands.length = 0;
    await backend.release();
    assertCommands(commands, [
      "rpc.nfsd 0",
      "exportfs -u 10.0.1.0/24:/srv/images 10.0.2.0/24:/srv/images 10.0.1.0/24:/srv/shared 10.0.2.0/24:/srv/shared",
    ]);
  });

  it("keeps its threads and exports after a stop if the machine's own NFS service runs it", async () => {
    const { backend, commands, exportsFile } = machine({ threads: 8, portlist: "tcp 2049\ntcp 2049\n" });
    await backend.prepare();
    assertCommands(commands.splice(0), publish);
    await backend.release();
    assertCommands(commands, []);
    assert.match(readFileSync(exportsFile, "utf8"), /^\/srv\/images /);
  });

  it("stops only its threads while nodes run, and a later head can remove the exports", async () => {
    const { backend, backendOn, commands, current, exportsFile } = machine();
    await backend.prepare();
    commands.length = 0;
    current.isInUse = true;
    await backend.release();
    assertCommands(commands.splice(0), ["rpc.nfsd 0"]);
    assert.ok(existsSync(exportsFile));
    const next = backendOn(exports.port);
    assert.equal(next.hasKeptExports(), true);
    await next.withdraw();
    assertCommands(commands, [/^exportfs -u /]);
    assert.deepEqual([existsSync(exportsFile), next.hasKeptExports()], [false, false]);
  });

  it("exports a portable root so that requests wait while it is not mounted", async () => {
    const { backend, current, exportsFile } = machine();
    current.clients = { ...clientsOf(66, "10.0.1.0"), roots: ["/run/provision-roots/a@1"] };
    await backend.prepare();
    const lines = readFileSync(exportsFile, "utf8").split("\n");
    const waiting = lines.filter((line) => line.includes(",mountpoint,")).map((line) => line.split(" ")[0]);
    assert.deepEqual(waiting, ["/run/provision-roots/a@1"]);
  });

  it("is refused when somebody else runs it on another port", async () => {
    const { backend } = machine({ threads: 8, portlist: "tcp 12049\n" });
    await assert.rejects(
      backend.prepare(),
      (error) => error instanceof AppError && error.code === "conflict",
    );
  });

  it("stays ours over a death of the head", async () => {
    const { backend, commands } = machine();
    await backend.prepare();
    commands.length = 0;
    await backend.prepare();
    assertCommands(commands, publish);
    commands.length = 0;
    await backend.release();
    assert.equal(commands.at(-2), "rpc.nfsd 0");
  });

  it("has new threads where a head that was killed had them on another port", async () => {
    const { backend, backendOn, commands } = machine();
    await backend.prepare();
    commands.length = 0;
    const after = backendOn(12049);
    await after.prepare();
    const startOnOther = startThreads.replace("2049", "12049");
    assertCommands(commands, [...publish, "rpc.nfsd 0", startOnOther]);
    commands.length = 0;
    await after.prepare();
    assertCommands(commands, publish);
  });

  it("is put right when its threads or exports have gone", async () => {
    const { backend, commands, setThreads } = machine();
    await backend.prepare();
    setThreads(0);
    commands.length = 0;
    await backend.repair();
    assertCommands(commands, [...publish, startThreads]);
  });

  it("flushes the kernel's caches again after a change, in case mountd answered from the old table", async () => {
    const { backend, commands, current } = machine();
    await backend.prepare();
    const flushedAtMs = [];
    for (; current.elapsedMs < 30_000; current.elapsedMs += 100) {
      await backend.update(1);
      if (commands.splice(0).includes("exportfs -f")) flushedAtMs.push(current.elapsedMs);
    }
    assert.deepEqual(flushedAtMs, [1000, 10_000]);
  });

  it("keeps the cached groups while an account source fails, and flushes them when it works again", async () => {
    const { backend, commands, current } = machine();
    await backend.prepare();
    commands.length = 0;
    Object.assign(current, { revision: 1, errors: ["no response"] });
    await backend.update(1);
    assertCommands(commands, []);
    Object.assign(current, { revision: 2, errors: [] });
    await backend.update(1);
    await backend.update(1);
    assertCommands(commands, ["exportfs -f"]);
  });

  it("reports a site's export that failed, and retries it with growing delays until it works", async () => {
    const options: { failing?: string } = { failing: "exportfs -o ro,sync,secure,sec=sys,root_squash" };
    const { backendOn, commands, current } = machine(options);
    const backend = backendOn(exports.port, [{ path: "/data", access: "ro", trustRoot: false }]);
    await backend.prepare();
    assert.match(backend.refusals().get("/data"), /:\/data" failed/);
    commands.length = 0;
    const triedAtMs = [];
    for (; current.elapsedMs < 100_000; current.elapsedMs += 1000) {
      if (current.elapsedMs === 20_000) delete options.failing;
      await backend.update(1);
      if (commands.splice(0).some((line) => line.endsWith(":/data"))) triedAtMs.push(current.elapsedMs);
    }
    assert.deepEqual(triedAtMs, [5000, 15_000, 35_000]);
    assert.equal(backend.refusals().size, 0);
  });

  it("adds new clients before it removes old ones, including those of a previous head", async () => {
    const { backend, backendOn, commands, current, exportsFile } = machine();
    await backend.prepare();
    assert.equal(await backend.update(1), false);
    commands.length = 0;
    current.clients = clientsOf(66, "10.0.1.0", "10.0.3.0");
    assert.equal(await backendOn(exports.port).update(1), true);
    assertCommands(commands, [
      /^exportfs -o ro,.* 10\.0\.3\.0\/24:/,
      /^exportfs -o rw,.* 10\.0\.3\.0\/24:/,
      "exportfs -u 10.0.2.0/24:/srv/images 10.0.2.0/24:/srv/shared",
    ]);
    assert.doesNotMatch(readFileSync(exportsFile, "utf8"), /10\.0\.2\.0/);
  });

  it("raises its threads and its connection limit with the inventory", async () => {
    const { backend, current, control } = machine();
    const limits = (): number[] =>
      ["threads", "max_connections"].map((name) => Number(readFileSync(path.join(control, name), "utf8")));
    await backend.prepare();
    assert.deepEqual(limits(), [16, 4096]);
    for (const [nodes, threads] of [
      [4, 32],
      [14, 64],
    ]) {
      current.clients = clientsOf(64 + 2 * nodes, "10.0.1.0");
      await backend.update(1);
      assert.deepEqual(limits(), [threads, 4096]);
    }
    current.clients = clientsOf(2000, "10.0.1.0");
    await backend.update(1);
    assert.deepEqual(limits(), [100, 4096]);
    current.clients = clientsOf(200_000, "10.0.1.0");
    await backend.update(1);
    assert.deepEqual(limits(), [256, 200_000]);
  });

  it("serves the other directories if one of the site's cannot be exported, and reports that one", async () => {
    const { backendOn, commands } = machine({ failing: "exportfs -o ro,sync,secure,sec=sys,root_squash" });
    const backend = backendOn(exports.port, [{ path: "/fuse", access: "ro", trustRoot: false }]);
    await backend.prepare();
    assert.ok(commands.some((line) => line.endsWith(":/srv/images")));
    assert.match(commands.at(-1) ?? "", /^rpc\.nfsd /);
    assert.deepEqual([...backend.refusals().keys()], ["/fuse"]);
  });

  it("ends the grace period in a takeover, and starts even if the kernel refuses that", async () => {
    const [accepting, refusing] = [machine(), machine()];
    await accepting.backend.prepare();
    assert.equal(readFileSync(path.join(accepting.control, "v4_end_grace"), "utf8"), "Y\n");
    mkdirSync(path.join(refusing.control, "v4_end_grace"));
    await refusing.backend.prepare();
    assert.equal(refusing.commands.at(-1), startThreads);
  });

  it("says which command failed, why, and what to do", async () => {
    const { backend } = machine({ failing: "exportfs -o ro" });
    await assert.rejects(backend.prepare(), (error) => {
      assert.ok(error instanceof AppError);
      assert.match(
        error.message,
        /^"exportfs -o ro,.*" failed: exportfs: \/srv\/images does not support NFS export$/,
      );
      assert.match(error.hint ?? "", /ganesha/);
      return true;
    });
  });
});

describe("the owner of the kernel's NFS server", () => {
  const [running, stopped, changing] = ["running", "stopped", "changing"].map((activity) => ({
    isEnabled: true,
    activity,
  }));
  const onlyExports = (commands: readonly string[]): void =>
    assert.deepEqual(
      commands.filter((line) => !line.startsWith("exportfs ")),
      [],
    );

  it("is the machine's service if that is enabled or running", () => {
    const ownerWith = (isEnabled, activity) =>
      machine({ threads: activity === "running" ? 8 : 0 }).backend.chooseOwner({ isEnabled, activity });
    for (const activity of ["running", "stopped", "changing", "failed"])
      assert.equal(ownerWith(true, activity), "service", activity);
    assert.deepEqual(
      ["running", "changing", "stopped", "failed"].map((activity) => ownerWith(false, activity)),
      ["service", "service", "head", "head"],
    );
  });

  it("is never replaced by the head, which only updates its exports", async () => {
    const { backend, backendOn, commands, current, setThreads } = machine({
      threads: 8,
      portlist: "tcp 2049\n",
    });
    backend.chooseOwner(running);
    await backend.prepare();
    current.clients = clientsOf(2000, "10.0.3.0");
    await backend.update(undefined);
    setThreads(0);
    await backend.repair();
    current.isInUse = true;
    await backend.release();
    const next = backendOn(exports.port);
    assert.equal(next.chooseOwner(stopped), "service");
    await next.prepare();
    assert.ok(commands.some((line) => line.endsWith("10.0.3.0/24:/srv/images")));
    onlyExports(commands);
  });

  it("stays the head after a crash and after a stop, although the service has been enabled", async () => {
    const { backend, backendOn, commands } = machine();
    await backend.prepare();
    assert.equal(backendOn(exports.port).chooseOwner(running), "head");
    await backend.release();
    for (const service of [stopped, running])
      assert.equal(backendOn(exports.port).chooseOwner(service), "head");
    await backendOn(exports.port).prepare();
    assert.equal(commands.at(-1), startThreads);
  });

  it("is the service after a reboot, or once it has started threads while the head was stopped", async () => {
    const [rebooted, restarted] = [machine(), machine()];
    for (const { backend } of [rebooted, restarted]) {
      await backend.prepare();
      await backend.release();
    }
    writeFileSync(path.join(rebooted.state, "kernel-threads-are-ours"), "another-boot stopped");
    assert.equal(rebooted.backend.chooseOwner(stopped), "service");
    restarted.setThreads(8);
    assert.equal(restarted.backend.chooseOwner(running), "service");
  });

  it("is the head if it has evidently stopped the last threads, and no record says otherwise", () => {
    for (const [versions, grace, service, owner] of [
      ["-3 +4 +4.1 +4.2", 10, stopped, "head"],
      ["-3 +4 +4.1 +4.2", 10, running, "head"],
      ["-3 +4 +4.1 +4.2", 10, changing, "service"],
      ["-3 +4 +4.1 +4.2", 90, stopped, "service"],
      ["+3 +4 +4.1 +4.2", 10, stopped, "service"],
      ["+3 +4 +4.1 +4.2", 90, running, "head"],
    ] as const) {
      const { backend, control } = machine();
      writeFileSync(path.join(control, "versions"), `${versions}\n`);
      writeFileSync(path.join(control, "nfsv4gracetime"), `${grace}\n`);
      assert.equal(backend.chooseOwner(service), owner);
      assert.equal(backend.chooseOwner(stopped), owner, "the decision lasts");
    }
  });

  it("starts no threads while the service is removing the exports", async () => {
    const { backend, commands, current } = machine();
    current.service = changing;
    await assert.rejects(backend.prepare(), /nfs-server.service is starting or stopping/);
    onlyExports(commands);
  });
});

it("names the line that replaces the server's root", () => {
  const { backend, mainFile } = machine();
  writeFileSync(mainFile, "# /srv/nfs4 gss/krb5i(rw,fsid=0)\n/srv/a *(ro,fsid=01)\n");
  assert.equal(backend.explain("/srv/images"), undefined);
  writeFileSync(
    mainFile,
    "/srv/a \\\r\n *(ro)\n/srv/b \\\n *(ro)\n\n/srv/nfs4 \\\n\t10.7.0.0/24(rw,fsid=root) # desks\n",
  );
  const { message, hint } = backend.explain("/srv/images");
  assert.ok(
    message.startsWith(`the line "/srv/nfs4 10.7.0.0/24(rw,fsid=root)" at ${mainFile}:6 has fsid=0`),
    message,
  );
  assert.match(hint, /^remove the option fsid from /);
});
