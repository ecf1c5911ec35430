import assert from "node:assert/strict";
import { once } from "node:events";
import { chmodSync, existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import http from "node:http";
import { join } from "node:path";
import { describe, it } from "node:test";
import { DatabaseSync } from "node:sqlite";
import { execa } from "execa";
import { chooseConfigFile } from "../../../server/cli/config-file.ts";
import { AppError } from "../../../server/base/lib/errors.ts";
import { briefNodeResponse } from "../../../server/admin/use-cases/node-responses.ts";
import { fakeHead, headDirectory, page, Stream, Unchecked } from "./fake-head.ts";
import { provision } from "./in-process.ts";
import { spawnProvision } from "./own-process.ts";
import { event, upNode } from "./fixtures.ts";

describe("the choice of the configuration file", () => {
  const system = "/etc/provision/provision.yaml";
  const lab = "/run/provision-lab/provision.yaml";
  const only = (file: string) => (asked: string) => asked === file;
  const cases = [
    [
      "--config comes first",
      chooseConfigFile("a.yaml", "b.yaml", () => true),
      { file: "a.yaml", lab: false },
    ],
    [
      "PROVISION_CONFIG comes second",
      chooseConfigFile(undefined, "b.yaml", () => true),
      { file: "b.yaml", lab: false },
    ],
    [
      "the system's file comes third",
      chooseConfigFile(undefined, "", () => true),
      { file: system, lab: false },
    ],
    [
      "the file of a running lab comes last",
      chooseConfigFile(undefined, undefined, only(lab)),
      { file: lab, lab: true },
    ],
    [
      "the system's file is the default even if it is missing",
      chooseConfigFile(undefined, undefined, () => false),
      { file: system, lab: false },
    ],
  ] as const;
  for (const [name, chosen, expected] of cases) it(name, () => assert.deepEqual(chosen, expected));

  it("a missing file is an error", async () => {
    const { status, stderr } = await spawnProvision(["list-nodes"], {
      env: { PROVISION_CONFIG: "/nonexistent.yaml" },
    });
    assert.equal(
      stderr,
      "provision: the configuration file /nonexistent.yaml does not exist\ntry: provision init\n",
    );
    assert.equal(status, 1);
  });

  it("all errors of a file are reported with their lines", async (context) => {
    const head = headDirectory(context);
    writeFileSync(
      head.config,
      "interface: eth9\naddress: 10.9.0.300\nsubnet: 10.9.0.0/24\npool: 10.9.0.250\n",
    );
    const { status, stderr } = await provision(["list-nodes", "--config", head.config]);
    assert.match(stderr, /has 2 errors\n {2}\S+:2: address: .*\n {2}\S+:4: pool: /);
    assert.equal(status, 2);
  });
});

describe("without a running head", { concurrency: 2 }, () => {
  it("commands use the database and leave no temporary files", async (context) => {
    const head = headDirectory(context);
    const temporary = join(head.directory, "tmp");
    mkdirSync(temporary);
    const options = { env: { TMPDIR: temporary } };
    const flags = ["--kernel-argument", "quiet", "--config", head.config];
    const added = await spawnProvision(["add-group", "talkative", ...flags], options);
    assert.equal(added.stderr, "");
    assert.equal(added.status, 0);
    const { stdout } = await spawnProvision(["list-groups", "--json", "--config", head.config], options);
    const { groups } = JSON.parse(stdout) as { groups: { name: string }[] };
    assert.deepEqual(
      groups.find(({ name }) => name === "talkative"),
      { name: "talkative", kernelArguments: ["quiet"], options: [] },
    );
    assert.deepEqual(readdirSync(temporary), []);
  });

  it("a socket that a killed head left behind is ignored", async (context) => {
    const head = headDirectory(context);
    const server = http.createServer();
    server.listen(head.socket);
    await once(server, "listening");
    // Closing the server deletes the socket's file, so the file is moved aside in the meantime.
    const { renameSync } = await import("node:fs");
    renameSync(head.socket, `${head.socket}.kept`);
    server.close();
    await once(server, "close");
    renameSync(`${head.socket}.kept`, head.socket);
    const { status, stderr } = await provision(["list-nodes", "--config", head.config]);
    assert.match(stderr, /^no nodes yet/);
    assert.equal(status, 0);
  });

  it("status reports it and exits with status 1", async (context) => {
    const head = headDirectory(context);
    const { status, stdout } = await provision(["status", "--config", head.config]);
    assert.match(stdout, /^head +no head is running \(try: provision serve\)$/m);
    assert.equal(status, 1);
  });

  it("events --follow fails", async (context) => {
    const head = headDirectory(context);
    const { status, stderr } = await provision(["events", "--follow", "--config", head.config]);
    assert.match(stderr, /^provision: no head is running, .*\ntry: start the head with provision serve, /);
    assert.equal(status, 1);
  });

  it("a database that another process has open is refused, and the error names that process", async (context) => {
    const head = headDirectory(context);
    mkdirSync(join(head.directory, "state"));
    const database = new DatabaseSync(join(head.directory, "state", "provision.db"));
    context.after(() => database.close());
    database.exec(
      "PRAGMA locking_mode=EXCLUSIVE; PRAGMA journal_mode=WAL; BEGIN IMMEDIATE; CREATE TABLE x (y); COMMIT",
    );
    const { status, stderr } = await spawnProvision(["list-nodes", "--config", head.config]);
    assert.match(stderr, /^provision: the database .* is in use/);
    assert.match(stderr, new RegExp(String(process.pid)));
    assert.equal(status, 1);
  });

  it("a user without access to the database is refused", async (context) => {
    const head = headDirectory(context);
    mkdirSync(join(head.directory, "state"), { mode: 0o500 });
    const options = { confined: true };
    const { status, stderr } = await spawnProvision(["list-nodes", "--config", head.config], options);
    assert.match(stderr, /^provision: no head is running, and you do not have permission/);
    assert.equal(status, 1);
    assert.deepEqual(readdirSync(join(head.directory, "state")), []);
  });
});

describe("a running head", { concurrency: 2 }, () => {
  it("a user without access to the socket gets advice", async (context) => {
    const head = await fakeHead(context, { "GET /api/v1/brief-nodes": page() });
    chmodSync(head.socket, 0o000);
    const options = { confined: true };
    const { status, stderr } = await spawnProvision(["list-nodes", "--config", head.config], options);
    assert.match(stderr, /^provision: permission denied on \S+: only root and members of the group/);
    assert.match(stderr, /^try: run the command with sudo, or join the group/m);
    assert.equal(status, 1);
    assert.deepEqual(head.requests, []);
  });

  it("a response that is cut off is reported as a lost connection", async (context) => {
    const cut = (response: http.ServerResponse): void => {
      response.writeHead(200, { "content-length": 100 });
      response.write("{");
      setImmediate(() => response.destroy());
    };
    const head = await fakeHead(context, { "GET /api/v1/brief-nodes": new Unchecked(cut) });
    const { status, stderr } = await provision(["list-nodes", "--config", head.config]);
    assert.match(stderr, /^provision: lost the connection to the head.*\ntry: provision status\n$/);
    assert.equal(status, 1);
  });

  it("a closed output pipe is not an error", async (context) => {
    const nodes = Array.from({ length: 1000 }, (_, index) => ({
      ...briefNodeResponse(upNode),
      name: `n${index}`,
    }));
    const head = await fakeHead(context, { "GET /api/v1/brief-nodes": page(...nodes) });
    const { spawn } = await import("node:child_process");
    const main = join(import.meta.dirname, "../../../server/cli/main.ts");
    const command = `set -o pipefail; "$0" "$1" list-nodes --config "$2" | head -1`;
    const child = spawn("bash", ["-c", command, process.execPath, main, head.config], {
      stdio: ["ignore", "pipe", "pipe"],
    });
    const [chunks, errors] = await Promise.all([
      child.stdout.toArray(),
      child.stderr.toArray(),
      once(child, "close"),
    ]);
    assert.match(Buffer.concat(chunks as Buffer[]).toString(), /^NAME .*\n$/);
    assert.doesNotMatch(Buffer.concat(errors as Buffer[]).toString(), /EPIPE|provision:/);
    assert.equal(child.exitCode, 0);
  });

  it("output that does not fit into its file is an error", async (context) => {
    const nodes = Array.from({ length: 100 }, (_, index) => ({ ...upNode, name: `n${index}` }));
    const head = await fakeHead(context, { "GET /api/v1/nodes": page(...nodes) });
    const main = join(import.meta.dirname, "../../../server/cli/main.ts");
    // A size limit cuts a write short, as a disk does that becomes full.
    for (const file of [`${head.config}.out`, "/dev/full"]) {
      const command = `trap '' XFSZ; ulimit -f 1; "$0" "$1" list-nodes --json --config "$2" >"$3"`;
      const words = ["-c", command, process.execPath, main, head.config, file];
      const { stderr, exitCode } = await execa("bash", words, { reject: false });
      assert.match(stderr, /^provision: cannot write the output: E(?:FBIG|NOSPC)[^\n]*$/);
      assert.equal(exitCode, 1);
    }
  });
});

describe("events --follow", { concurrency: 2 }, () => {
  const [one, two, three] = ["one", "two", "three"].map((text, index) => event(index + 1, "n001", text));

  it("prints past and new events once each, until Ctrl-C", async (context) => {
    const head = await fakeHead(context, {
      "GET /api/v1/events": { items: [two, one] },
      "GET /api/v1/events/stream": new Stream([two, three]),
    });
    const { status, stdout, stderr } = await spawnProvision(
      ["events", "n001", "-f", "--config", head.config],
      {
        interruptAt: "three",
      },
    );
    assert.deepEqual(
      stdout
        .trimEnd()
        .split("\n")
        .map((text) => text.split("  ").at(-1)),
      ["one", "two", "three"],
    );
    assert.equal(stderr, "provision: interrupted\n");
    assert.equal(status, 130);
    assert.deepEqual(head.requests, [
      { route: "GET /api/v1/events/stream", fields: { range: "n001" } },
      { route: "GET /api/v1/events", fields: { range: "n001", limit: 50 } },
    ]);
  });

  it("--json prints one object per line, and fails when the head stops", async (context) => {
    const head = await fakeHead(context, {
      "GET /api/v1/events/stream": new Stream([one, two], { ends: true }),
    });
    const words = ["events", "--follow", "--limit", "0", "--json", "--config", head.config];
    const { status, stdout, stderr } = await provision(words);
    assert.deepEqual(
      stdout
        .trimEnd()
        .split("\n")
        .map((text) => (JSON.parse(text) as { sequence: number }).sequence),
      [1, 2],
    );
    assert.equal(stderr, "provision: the head has stopped\ntry: provision status\n");
    assert.equal(status, 1);
  });

  it("a range that the head refuses is an error", async (context) => {
    const refused = new AppError("not-found", "no such node: n9");
    const head = await fakeHead(context, { "GET /api/v1/events/stream": refused });
    const { status, stderr } = await provision(["events", "n9", "--follow", "--config", head.config]);
    assert.equal(stderr, "provision: no such node: n9\n");
    assert.equal(status, 1);
  });
});

describe("the wrapper", () => {
  it("is found through links and from any directory, and passes the exit status on", async (context) => {
    const head = headDirectory(context);
    const { symlinkSync } = await import("node:fs");
    const { execFile } = await import("node:child_process");
    const link = join(head.directory, "provision");
    symlinkSync(join(import.meta.dirname, "../../../scripts/provision"), link);
    assert.ok(existsSync(link));
    const outcome = await new Promise<{ code: unknown; stderr: string }>((resolve) => {
      execFile(link, ["frobnicate"], { cwd: "/" }, (error, _, stderr) =>
        resolve({ code: error?.code, stderr }),
      );
    });
    assert.deepEqual(outcome, {
      code: 2,
      stderr: "provision: unknown command 'frobnicate'\ntry: provision --help\n",
    });
  });
});
