import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { describe, it } from "node:test";
import type { PlanResponse } from "../../../server/state/model/responses/changes.ts";
import { AppError } from "../../../server/base/lib/errors.ts";
import { fakeHead, headDirectory } from "./fake-head.ts";
import { provision, provisionOrThrow } from "./in-process.ts";

const main = resolve(import.meta.dirname, "../../../server/cli/main.ts");

const plan: PlanResponse = {
  hash: "3f9a1c04d2b7e865",
  groups: [
    {
      name: "compute",
      change: "changed",
      values: [{ path: "kernelArguments", before: ["quiet"], after: ["loud", "x"] }],
    },
  ],
  nodes: [
    {
      name: "n1",
      change: "added",
      values: [
        { path: "ip", after: "10.9.0.11" },
        { path: "image", after: "a" },
      ],
    },
    {
      name: "n2",
      change: "added",
      values: [
        { path: "ip", after: "10.9.0.12" },
        { path: "image", after: "a" },
      ],
    },
    {
      name: "n3",
      change: "changed",
      renamedFrom: "n30",
      values: [{ path: "settings.files./etc/motd.content", before: "a\nb\n", after: "a\nc\n" }],
    },
  ],
  reboots: [
    { node: "n3", up: true, because: ["name", "kernelArguments"] },
    { node: "n4", up: false, because: ["kernelArguments"] },
  ],
  protected: [],
  applied: false,
};

const removing: PlanResponse = {
  ...plan,
  nodes: [{ name: "n9", change: "removed", values: [] }],
  protected: ["n9"],
};

const shown = `~ group compute
    kernelArguments: quiet -> loud x
+ n[1-2]
    ip: 10.9.0.11 to 10.9.0.12
    macs: none (cannot boot until it has a MAC address)
    image: a
~ n3 (renamed from n30)
    settings.files./etc/motd.content:
      @@ -1,2 +1,2 @@
       a
      -b
      +c
nodes: 2 added, 1 changed, 0 removed; groups: 0 added, 1 changed, 0 removed
reboot required: n3 (name, kernelArguments)
takes effect at next boot: n4 (kernelArguments)
`;

describe("provision plan", () => {
  it("prints the differences with similar ones merged, the nodes that need a reboot, and the hash", async (t) => {
    const head = await fakeHead(t, { "POST /api/v1/cluster/plan": plan });
    writeFileSync(join(head.directory, "c.yaml"), "version: 1\n");
    const file = join(head.directory, "c.yaml");
    const { status, stdout } = await provision(["plan", file, "--config", head.config]);
    assert.deepEqual([status, stdout], [0, `${shown}plan ${plan.hash}\n`]);
    assert.deepEqual(head.requests[0]?.fields, { text: "version: 1\n", file });
    const json = await provision(["plan", file, "--config", head.config, "--json"]);
    assert.deepEqual(JSON.parse(json.stdout), plan);
  });

  it("prints every error with its line and column, and exits with status 2", async (t) => {
    const refusal = new AppError("invalid", "c.yaml has 2 errors", {
      errors: [
        { source: "c.yaml:3:5", path: [], message: "one" },
        { source: "c.yaml:4:5", path: [], message: "two" },
      ],
    });
    const head = await fakeHead(t, { "POST /api/v1/cluster/plan": refusal });
    const { status, stderr } = await provision(["plan", head.config, "--config", head.config]);
    assert.equal(status, 2);
    assert.match(stderr, /c\.yaml:3:5: one\n\s+c\.yaml:4:5: two/);
  });
});

describe("provision apply", () => {
  it("applies the plan that it has printed", async (t) => {
    const head = await fakeHead(t, {
      "POST /api/v1/cluster/plan": plan,
      "POST /api/v1/cluster/apply": { ...plan, applied: true, number: 7 },
    });
    const { status, stdout } = await provision(["apply", head.config, "--config", head.config]);
    assert.deepEqual([status, stdout], [0, `${shown}applied as change 7; to undo: provision rollback 6\n`]);
    assert.match(JSON.stringify(head.requests[1]?.fields), new RegExp(plan.hash));
  });

  it("finishes and sets its exit status even if its output is closed", async (t) => {
    const refusal = new AppError("conflict", "the inventory has changed");
    const head = await fakeHead(t, {
      "POST /api/v1/cluster/plan": plan,
      "POST /api/v1/cluster/apply": refusal,
    });
    const child = spawn(process.execPath, [main, "apply", head.config, "--config", head.config], {
      stdio: ["ignore", "pipe", "ignore"],
    });
    child.stdout.destroy();
    assert.deepEqual(await once(child, "close"), [1, null]);
    assert.equal(head.requests.length, 2);
  });

  it("removes nothing without --yes if there is no terminal", async (t) => {
    const head = await fakeHead(t, {
      "POST /api/v1/cluster/plan": removing,
      "POST /api/v1/cluster/apply": { ...removing, applied: true, number: 7 },
    });
    const refused = await provision(["apply", head.config, "--config", head.config]);
    assert.equal(refused.status, 2);
    assert.match(refused.stdout, /^- n9$[^]*^removing nodes that are up requires --force: n9$/m);
    assert.match(refused.stderr, /--yes: required because this change removes 1 node or group/);
    assert.equal(head.requests.length, 1);
    const done = await provision([
      "apply",
      head.config,
      "--config",
      head.config,
      "--yes",
      "--force",
      "--plan",
      "0123",
    ]);
    assert.equal(done.status, 0);
    const { fields } = head.requests[2] ?? {};
    const confirmed = JSON.stringify(fields, ["plan", "force"]);
    assert.deepEqual(JSON.parse(confirmed), { plan: "0123", force: true });
  });

  it("--dry-run prints the plan and applies nothing", async (t) => {
    const head = await fakeHead(t, { "POST /api/v1/cluster/plan": removing });
    assert.equal((await provision(["apply", head.config, "--config", head.config, "-n"])).status, 0);
    assert.equal(head.requests.length, 1);
  });
});

describe("provision rollback and history", () => {
  it("rollback prints its plan before it applies it", async (t) => {
    const head = await fakeHead(t, {
      "POST /api/v1/cluster/rollback": { ...plan, applied: true, number: 8 },
    });
    const { status, stdout } = await provision(["rollback", "3", "--config", head.config]);
    assert.deepEqual([status, stdout], [0, `${shown}applied as change 8; to undo: provision rollback 7\n`]);
    assert.deepEqual(
      head.requests.map(({ fields }) => fields),
      [
        { to: 3, dryRun: true },
        { to: 3, plan: plan.hash },
      ],
    );
    assert.equal((await provision(["rollback", "x", "--config", head.config])).status, 2);
  });

  it("history lists as many actions as requested, also beyond one page", async (t) => {
    const head = await fakeHead(t, {
      "GET /api/v1/history": { items: [] },
      "GET /api/v1/history/actions": {
        items: Array.from({ length: 1000 }, (_, sequence) => ({
          sequence,
          atMs: 0,
          user: "ada",
          command: "drain",
          summary: "drain n1",
        })),
        nextBefore: 1,
      },
    });
    const { stdout } = await provision(["history", "--limit", "2000", "--json", "--config", head.config]);
    assert.equal(JSON.parse(stdout).actions.length, 2000);
  });

  it("history lists changes, or shows one", async (t) => {
    const change = {
      number: 2,
      atMs: Date.UTC(2026, 10, 22, 12),
      user: "ada",
      command: "apply",
      summary: "added n1",
      lines: ["n1: added"],
    };
    const head = await fakeHead(t, {
      "GET /api/v1/history": { items: [change] },
      "GET /api/v1/history/:number/files": { files: [] },
      "GET /api/v1/history/actions": { items: [] },
    });
    const list = await provision(["history", "--config", head.config]);
    assert.match(
      list.stdout,
      /^NUMBER +TIME +USER +COMMAND +SUMMARY\n +2 +2026-11-22 12:00:00 +ada +apply +added n1\n$/,
    );
    const one = await provision(["history", "2", "--config", head.config]);
    assert.match(one.stdout, /^change 2, .*, ada, apply: added n1\n {2}n1: added\n$/);
    assert.equal((await provision(["history", "3", "--config", head.config])).status, 1);
  });
});

const cluster = `version: 1
groups:
  compute: {settings: {files: {/etc/motd: {template: motd}}}}
nodes:
  n[1-40]: {macs: [52:54:00:00:00:01+], ip: 10.9.0.11+, groups: [compute]}
`;

describe("without a head", () => {
  it("plan reports a broken template with its file, line and variable, and an export matches again after two rollbacks", async (t) => {
    const { directory, config } = headDirectory(t);
    mkdirSync(join(directory, "templates"));
    writeFileSync(config, `${readFileSync(config, "utf8")}templates: ${directory}/templates\n`);
    const template = join(directory, "templates/motd.hbs");
    writeFileSync(template, "{{node.name}}\n{{node.colour}}\n");
    const file = join(directory, "c.yaml");
    writeFileSync(file, cluster);
    const run = (...words: string[]) => provision([...words, "--config", config]);
    const runHere = (...words: string[]) => provisionOrThrow([...words, "--config", config]);
    const refused = await run("plan", file);
    assert.equal(refused.status, 2);
    assert.match(
      refused.stderr,
      /c\.yaml:3:\d+: groups\.compute\.settings\.files\.\/etc\/motd: .*motd\.hbs:2: undefined variable "colour" \(n\[1-40\]\)/,
    );

    writeFileSync(template, "{{node.name}} of {{settings.root}}\n");
    assert.equal((await run("plan", file)).status, 2);
    writeFileSync(template, "{{node.name}}\n");
    assert.equal((await run("apply", file)).status, 0);
    const { stdout: rendered } = await run("render", "n7");
    assert.match(rendered, /\/etc\/motd[^]*n7\n/);
    assert.ok(/provision\/mexec .*\n\(not text\)/.test(rendered), "a program is not printed");
    const exported = join(directory, "out.yaml");
    assert.equal((await runHere("export", exported, "--secrets")).status, 0);
    assert.equal(statSync(exported).mode & 0o777, 0o600);
    assert.match(readFileSync(exported, "utf8"), /BEGIN OPENSSH PRIVATE KEY/);
    assert.match((await runHere("plan", exported)).stdout, /^no changes$/m);
    assert.equal((await runHere("rollback", "0", "--yes")).status, 0);
    assert.equal((await runHere("rollback", "1")).status, 0);
    assert.match((await runHere("plan", exported)).stdout, /^no changes$/m);
  });

  it("an apply that is killed changes everything or nothing", async (t) => {
    const { directory, config } = headDirectory(t);
    const file = join(directory, "c.yaml");
    writeFileSync(
      file,
      cluster.replace("settings: {files: {/etc/motd: {template: motd}}}", "kernelArguments: [a]"),
    );
    const other = join(directory, "d.yaml");
    writeFileSync(
      other,
      cluster
        .replace("settings: {files: {/etc/motd: {template: motd}}}", "kernelArguments: [b]")
        .replaceAll("10.9.0.11", "10.9.0.61"),
    );
    await provisionOrThrow(["apply", file, "--config", config]);
    const texts = async (): Promise<string> =>
      (await provisionOrThrow(["export", "--config", config])).stdout;
    const before = await texts();
    const states = new Set([before]);
    for (const [signal, output] of [
      ["SIGKILL", ""],
      ["SIGINT", "nodes:"],
      ["SIGKILL", "nodes:"],
    ] as const) {
      const child = spawn(
        process.execPath,
        ["--disable-warning=ExperimentalWarning", main, "apply", other, "--config", config],
        { stdio: ["ignore", "pipe", "ignore"] },
      );
      child.stdout.on("data", (chunk: Buffer) => {
        // The command prints the plan before it applies it.
        if (output !== "" && chunk.toString().includes(output)) child.kill(signal);
      });
      if (output === "") child.once("spawn", () => child.kill(signal));
      await once(child, "close");
      const state = await texts();
      const isWhole =
        state === before ||
        (/kernelArguments: \[b\]/.test(state) && /n\[1-40\]:\n.*\n {4}ip: 10\.9\.0\.61\+/.test(state));
      assert.ok(isWhole, state);
      states.add(state);
    }
    assert.ok(states.size <= 2);
  });
});
