import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { execa } from "execa";
import { ownArchitecture } from "../../common/architecture.ts";
import { type ClusterRack, createClusterRack } from "../support/cluster/cluster-rack.ts";
import { timeLimit } from "../support/general/time-limit.ts";

/** Real agents in network namespaces. Member 1 is the head, and the member list gives 3 and 4 another architecture. */
let cluster: ClusterRack;
const other = ownArchitecture === "amd64" ? "arm64" : "amd64";
const whereAmI = ["readlink", "/proc/self/ns/net"];
const networks = new Map<string, number>();
const networkOf = (id: number): string => `--net=/run/netns/${cluster.rack.client(`n00${id}`).namespace}`;

before(async () => {
  cluster = await createClusterRack(4, { architecture: ownArchitecture });
  cluster.change(1, { role: "head", guests: false });
  for (const id of [3, 4]) cluster.change(id, { architecture: other });
  for (const id of [1, 2, 3, 4]) {
    cluster.start(id);
    networks.set((await execa("nsenter", [networkOf(id), ...whereAmI])).stdout, id);
  }
  for (const id of [1, 2, 3, 4]) await cluster.knows(id, "1:alive 2:alive 3:alive 4:alive");
  const targets = Array.from({ length: 8 }, (_, index) => `t${index}`).join(" ");
  writeFileSync(join(cluster.shared, "Makefile"), `all: ${targets}\n${targets}:\n\t@./work\n`);
  writeFileSync(join(cluster.shared, "work"), `#!/bin/sh\nsleep 0.3\n${whereAmI.join(" ")}\n`, {
    mode: 0o755,
  });
  // On a real node, mpmake finds the agent at the default socket.
  const sockets = [...networks].map(
    ([network, id]) =>
      `'${network}') socket=${cluster.command(id, "mpmake").env["PROVISION_AGENT_SOCKET"]} ;;`,
  );
  mkdirSync(join(cluster.place, "bin"));
  writeFileSync(
    join(cluster.place, "bin/mpmake"),
    `#!/bin/sh\ncase $(${whereAmI.join(" ")}) in\n${sockets.join("\n")}\nesac\n` +
      `PROVISION_AGENT_SOCKET=\${PROVISION_AGENT_SOCKET:-$socket} exec taskset -c 0 ${cluster.place}/mpmake "$@"\n`,
    { mode: 0o755 },
  );
});

after(async () => await cluster.dispose());

function membersIn(output: string): number[] {
  return [...networks].flatMap(([network, id]) => (output.includes(network) ? [id] : []));
}

async function run(from: number, ...options: string[]) {
  const result = await cluster.run(from, "mexec", [...options, ...whereAmI]);
  return { ...result, ran: membersIn(result.stdout) };
}

/** The members share this machine's load, so tests of remote recipes fix the number of slots. */
async function build(argv: readonly string[], env: Record<string, string> = { MPMAKE_SLOTS: "6" }) {
  const { stdout, stderr, exitCode } = await execa("nsenter", [networkOf(1), "mpmake", ...argv], {
    cwd: cluster.shared,
    reject: false,
    env: {
      ...cluster.command(1, "mpmake").env,
      PATH: `${cluster.place}/bin:${process.env["PATH"]}`,
      MPMAKE_NODE_SHELL: join(cluster.place, "native/mpmake/sh"),
      ...env,
    },
  });
  return { stderr, exitCode, ran: membersIn(stdout) };
}

describe("a cluster of two architectures", timeLimit(160), () => {
  it("keeps a job on the architecture of its home node and reports the reason", async () => {
    assert.match((await run(3, "--best")).ran.join(), /^[34]$/);
    assert.match(
      (await cluster.run(3, "mexec", ["--best", "--why"])).stdout,
      new RegExp(`excluded n002: it has another architecture\nrequired architecture: ${other}`),
    );
    assert.deepEqual((await run(1, "--nodes", "n[002-004]")).ran, [2]);
  });

  it("sends a job to another architecture on request", async () => {
    assert.deepEqual((await run(1, "--nodes", "n003")).ran, [3]);
    for (const options of [[], ["--chdir", "/usr"], ["--migratable"], ["--migratable", "--chdir", "/usr"]])
      assert.match(
        (await run(1, "--architecture", other, ...options)).ran.join(),
        /^[34]$/,
        options.join(" "),
      );
  });

  it("does not fall back to a home node of the wrong architecture", async () => {
    for (const options of [[], ["--migratable"]]) {
      const { ran, exitCode, stderr } = await run(1, "--architecture", other, "--memory", "900T", ...options);
      assert.deepEqual([ran, exitCode], [[], 255]);
      assert.match(stderr, /no node can accept the job/);
    }
    const env = { PROVISION_AGENT_SOCKET: join(cluster.place, "missing.sock") };
    await assert.rejects(
      execa(cluster.command(1, "mexec").file, ["--architecture", other, "true"], { env }),
      /no agent/,
    );
  });

  it("runs --all on one architecture by default", async () => {
    const { ran, stderr, exitCode } = await run(1, "--a");
    assert.deepEqual([ran, exitCode], [[2], 0]);
    assert.match(stderr, /skipped 2 nodes .* --architecture any/);
    assert.deepEqual((await run(1, "--all", "--architecture", "any")).ran, [2, 3, 4]);
  });

  it("does not move a job to another architecture", async () => {
    const start = ["--migratable", "--detach", "--nodes", "n002", "sleep", "100"];
    const job = (await cluster.run(1, "mexec", start)).stdout;
    const { stderr, exitCode } = await cluster.run(1, "mexec", ["--migrate", job, "n003"]);
    await cluster.run(1, "mkill", ["-KILL", job]);
    assert.deepEqual(
      [stderr, exitCode],
      [`cannot move ${job}: n003 is ${other}, and the job runs on ${ownArchitecture}`, 1],
    );
  });

  it("builds on one architecture, or on any", async () => {
    assert.deepEqual((await build([])).ran, [1, 2]);
    assert.deepEqual((await build([`--architecture=${other}`])).ran, [3, 4]);
    cluster.change(2, { guests: false });
    const { ran } = await build(["--architecture", "any"]);
    assert.ok(ran.includes(1) && (ran.includes(3) || ran.includes(4)), ran.join());
  });

  it("rejects an unknown architecture", async () => {
    for (const { exitCode, stderr } of [
      await run(1, "--architecture", "sparc"),
      await build(["--architecture", "sparc"]),
    ]) {
      assert.equal(exitCode, 2);
      assert.match(stderr, /--architecture: expected amd64, arm64 or any, got "sparc"/);
    }
  });

  it("suggests --architecture on a head whose nodes all have another architecture", async () => {
    await cluster.end(2, "SIGTERM");
    await cluster.knows(1, "2:left");
    const advice = new RegExp(`use --architecture ${other}`);
    for (const { ran, stderr } of [await run(1), await build(["t1", "t2"], {})]) {
      assert.deepEqual(ran, [1]);
      assert.match(stderr, advice);
    }
    const { exitCode, stderr } = await run(1, "--all");
    assert.equal(exitCode, 255);
    assert.match(stderr, advice);
  });

  it("completes the option and its values in bash", async () => {
    const script = readFileSync(join(import.meta.dirname, "../../packaging/jobs-completion.bash"), "utf8");
    const complete = async (...words: string[]): Promise<string> =>
      (await execa("bash", ["-c", `${script}\n_provision_jobs "$@"; echo "\${COMPREPLY[*]}"`, "-", ...words]))
        .stdout;
    for (const name of ["mexec", "mpmake"]) {
      assert.equal(await complete(cluster.command(1, name).file, "--ar", name), "--architecture");
      assert.equal(await complete(name, "ar", "--architecture"), "arm64");
    }
    assert.match(await complete("mpmake", "readlin", "--run"), /^readlink\b/);
  });
});
