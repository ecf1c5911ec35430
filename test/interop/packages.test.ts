import assert from "node:assert/strict";
import { existsSync, globSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { execa } from "execa";
import { programArchitecture } from "../../server/nodes/image/node-binary.ts";
import { imageArchitectures } from "../../server/state/model/image-architecture.ts";
import type { StatusResponse } from "../../server/state/model/responses/head.ts";
import { provisionVersion } from "../../server/paths.ts";
import { writeFiles } from "../support/images/apt-repository.ts";
import { eventually } from "../support/lab/boot-lab.ts";
import { createHeadProcess } from "../support/head/head-process.ts";
import {
  buildDeb,
  type Installed,
  installWithNpm,
  publicDirectory,
  runInstalled,
  unpackDeb,
} from "../support/installation/installed.ts";
import { withRack } from "../support/network/netns.ts";

const directory = publicDirectory();
after(() => rmSync(directory, { recursive: true, force: true }));

const asNobody = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"];

async function checkManual(installed: Installed): Promise<void> {
  const help = await runInstalled(installed, "provision", "--help");
  const index = /^Manual: (.*)$/m.exec(help)?.[1] ?? assert.fail(help);
  for (const file of [index, join(index, "../../CHANGELOG.md")]) assert.ok(existsSync(file), file);
  const dead = globSync(join(index, "../../{,docs/**/}*.md")).flatMap((page) =>
    [...readFileSync(page, "utf8").matchAll(/\]\(([\w./-]+)[#)]/g)]
      .filter(([, path = ""]) => !existsSync(join(page, "..", path)))
      .map(([, path]) => `${page}: ${path}`),
  );
  assert.deepEqual(dead, []);
}

/** Starts the installed head with its agent, and uses every command against it. */
async function useWholeHead(installed: Installed, place: string): Promise<void> {
  await withRack({ clients: [] }, async (rack) => {
    const { config } = createHeadProcess(rack, place, { headAgent: true });
    const env = {
      ...installed.env,
      PROVISION_CONFIG: config,
      PROVISION_AGENT_SOCKET: join(place, "agent.sock"),
    };
    const run = (...words: string[]) => runInstalled({ ...installed, env }, ...words);
    const serve = "mount -t cgroup2 none /sys/fs/cgroup && exec provision serve";
    const head = rack.spawn(rack.head, ["sh", "-c", serve], {
      env,
      extendEnv: false,
      stdin: "ignore",
      all: true,
    });
    let log = "";
    head.all?.on("data", (chunk: Buffer) => (log += chunk.toString()));
    try {
      const ready = async () =>
        log.includes("the head serves") && (await run("mexec", "echo", "ran").catch(() => "")) === "ran"
          ? true
          : undefined;
      await eventually("the head runs a job", 180, ready, () => Promise.resolve(log));
      // The agent runs jobs a moment before the head has checked it.
      const status = await eventually("all services run", 60, () =>
        run("provision", "status", "--json").catch(() => undefined),
      );
      assert.equal((JSON.parse(status) as StatusResponse).version, provisionVersion);
      writeFileSync(
        join(place, "cluster.yaml"),
        'version: 1\nnodes:\n  n001: { macs: ["52:54:00:00:00:01"] }\n',
      );
      await run("provision", "apply", "--yes", join(place, "cluster.yaml"));
      assert.match(await run("provision", "list-nodes"), /^n001 +new /m);
      assert.equal(await run("mps", "--json"), "[]");
      assert.match(await run("mkill", "--help"), /^Usage: mkill/);
      writeFileSync(join(place, "Makefile"), "all:\n\t@echo built\n");
      assert.equal(await run("mpmake", "--silent", "-C", place), "built");
      assert.equal(await run("mpmake", "--run", "mpcc", "echo", "built"), "built");
      for (const mon of [["mon"], ["provision", "mon"]])
        assert.match(await run(...mon, "--once", "--json"), /"role":"head"/);
    } finally {
      head.kill();
      await head;
    }
  });
}

describe("the Debian package", () => {
  let deb: string;
  let installed: Installed;
  before(async () => {
    deb = await buildDeb(directory);
    installed = await unpackDeb(deb, directory);
  });

  it("is refused before it is unpacked, on a C library that its programs cannot use", async () => {
    const root = join(directory, "old-system");
    const { stdout: architecture } = await execa("dpkg", ["--print-architecture"]);
    const libc = `Package: libc6\nStatus: install ok installed\nArchitecture: ${architecture}\nVersion: 2.33-1\nMaintainer: -\nDescription: -\n`;
    writeFiles(root, { "var/lib/dpkg/status": libc, "var/lib/dpkg/info/libc6.list": "" });
    const words = [`--root=${root}`, "--log=/dev/null", "--install", deb];
    const { stderr } = await execa("dpkg", words, { reject: false, env: { LC_ALL: "C" } });
    // Enterprise Linux 9 has 2.34, so the same files must not need more.
    assert.match(stderr, /pre-depends on libc6 \(>= 2\.34\)/);
    assert.deepEqual(readdirSync(root), ["var"]);
  });

  it("runs a head and all commands without a compiler, npm or another Node", () =>
    useWholeHead(installed, join(directory, "deb")));

  it("boots simulated machines", async () => {
    assert.match(
      await runInstalled(installed, "provision", "simulate", "--nodes", "2", "--no-files"),
      /\b2\b/,
    );
  });

  it("runs for any user, also without a head", async () => {
    assert.equal(await runInstalled(installed, ...asNobody, "provision", "--version"), provisionVersion);
    assert.match(await runInstalled(installed, ...asNobody, "mexec", "--help"), /^Usage: mexec/);
  });

  it("needs no compiler according to doctor", async () => {
    const { stdout } = await execa(join(installed.bin, "provision"), ["doctor", "--json"], { reject: false });
    const names = new Set(
      (JSON.parse(stdout) as { checks: { name: string }[] }).checks.map(({ name }) => name),
    );
    assert.deepEqual([names.has("mmdebstrap"), names.has("cc")], [true, false]);
  });

  it("has mexec for both architectures, and its sources", () => {
    const home = join(installed.bin, "../lib/provision");
    const found = globSync("bundle/native/**/bin/mexec", { cwd: home }).map((file) =>
      programArchitecture(join(home, file)),
    );
    assert.deepEqual(new Set(found), new Set(imageArchitectures));
    assert.notEqual(globSync("agent/native/*.c", { cwd: home }).length, 0);
  });

  it("has manual pages that man shows", async () => {
    const pages = join(installed.bin, "../share/man");
    const man = async (name: string) =>
      (await execa("man", ["--warnings", "-M", pages, name], { all: true, env: { LC_ALL: "C.UTF-8" } })).all;
    assert.match(
      await man("provision-add-node"),
      /^PROVISION-ADD-NODE\(1\)[^]*^OPTIONS\n[^]*--mac [^]*^EXIT STATUS\n/m,
    );
    assert.match(await man("mexec"), /^ +-n, --nodes NODES\n +run on one of these nodes/m);
    for (const name of [
      "provision",
      "mon",
      "mps",
      "mkill",
      "mpmake",
      "mpcc",
      "provision-lab-up",
      "provision-ranges",
    ])
      assert.equal(globSync(`man?/${name}.?.gz`, { cwd: pages }).length, 1, name);
  });

  it("has the manual where the help says, and its links work", () => checkManual(installed));

  it("has the licence of Node and of every bundled library", () => {
    const copyright = readFileSync(join(installed.bin, "../share/doc/provision/copyright"), "utf8");
    for (const name of ["node-linux-\\w+", "express", "zod", "yaml"])
      assert.match(copyright, new RegExp(`^${name} \\d`, "m"));
  });
});

describe("the npm package", () => {
  let installed: Installed;
  before(async () => {
    installed = await installWithNpm("tarball", directory);
  });

  it("contains no tests", () => assert.equal(existsSync(join(installed.root, "test")), false));

  it("runs for a user who cannot write to the installation", async () => {
    assert.equal(await runInstalled(installed, ...asNobody, "provision", "--version"), provisionVersion);
    assert.equal(existsSync(join(installed.root, "bundle")), false);
  });

  it("builds its bundle once, for all users, when first commands run at the same time", async () => {
    const first = () => runInstalled(installed, "sh", "-c", "umask 077; provision --version 2>&1");
    assert.deepEqual(await Promise.all([first(), first()]), [provisionVersion, provisionVersion]);
    assert.deepEqual(globSync("bundle*", { cwd: installed.root }), ["bundle"]);
    assert.match(await runInstalled(installed, ...asNobody, "mon", "--help"), /^Usage: mon/m);
  });

  it("runs a head and all commands", () => useWholeHead(installed, join(directory, "npm")));

  it("has the manual where the help says, and its links work", () => checkManual(installed));
});
