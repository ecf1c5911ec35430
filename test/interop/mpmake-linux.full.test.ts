import assert from "node:assert/strict";
import { existsSync, mkdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";
import { trees } from "../bench/source-trees.ts";
import { createClusterRack } from "../support/cluster/cluster-rack.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import {
  configureTinyLinux,
  linuxEnvironment,
  resultsIn,
  resultsOfMake,
} from "../support/jobs/tiny-linux.ts";

/** Needs root, cgroup v2, the tools that build Linux, and a Debian mirror for its source. */
const machines = 14;

/** mpmake shows only the output of the attempt that counts, so this wrapper reports each compilation once, and each run for symbol versions. */
const compiler = `#!/bin/sh
case "$*" in *" -c "*.[cS] | *-D__GENKSYMS__*) echo "compiled in $(readlink /proc/self/ns/net)" >&2 ;; esac
exec /usr/bin/gcc "$@"
`;

test(
  "mpmake builds the same tinyconfig Linux with modules as make, on 14 machines of which one fails",
  timeLimit(3600),
  async (t) => {
    const nodes = await createClusterRack(machines);
    t.after(nodes.dispose);
    const expected = await resultsOfMake(nodes.shared);
    const cwd = await configureTinyLinux(nodes.shared, "by-mpmake");
    const tools = join(nodes.shared, "bin");
    mkdirSync(tools);
    writeFileSync(join(tools, "gcc"), compiler, { mode: 0o755 });
    const ids = nodes.membership.members.map(({ id }) => id);
    // With an empty list of processes, each agent is a machine with one core, and does not see the load of the others.
    for (const id of ids) nodes.start(id, "/dev/null");
    for (const id of ids) await nodes.knows(id, ids.map((each) => `${each}:alive`).join(" "));

    const home = `/run/netns/${nodes.rack.client("n001").namespace}`;
    const mpmake = nodes.command(1, "mpmake");
    const env = {
      ...mpmake.env,
      ...linuxEnvironment,
      PATH: `${tools}:${linuxEnvironment.PATH}`,
      MPMAKE_NODE_SHELL: join(nodes.place, "native/mpmake/sh"),
    };
    const argv = [`--net=${home}`, "taskset", "-c", "0", mpmake.file, "--summary", ...trees.linux.arguments];
    const build = () => execa("nsenter", argv, { cwd, env, extendEnv: false, stdin: "ignore" });
    const building = build();
    const isDue = (): boolean =>
      existsSync(join(cwd, "kernel/fork.o")) && nodes.processes("/usr/lib/gcc/", 2).length > 0;
    while (!isDue())
      assert.equal(await Promise.race([building, sleep(200)]), undefined, "n002 compiled nothing");
    await nodes.end(2);
    const { stderr } = await building;

    const networks = [...stderr.matchAll(/^compiled in net:\[(\d+)\]$/gm)].map((match) => Number(match[1]));
    const remote = networks.filter((network) => network !== statSync(home).ino);
    t.diagnostic(`${remote.length} of ${networks.length} compilations ran on ${new Set(remote).size} nodes`);
    t.diagnostic(stderr.replaceAll(/^compiled in .*\n/gm, ""));
    assert.match(stderr, /retrying .* because its remote job was lost/);
    assert.deepEqual(resultsIn(cwd), expected);
    assert.ok(remote.length >= 0.8 * networks.length, "less than 80 % of the compilations ran on nodes");
    assert.equal(new Set(remote).size, machines - 1);
    assert.doesNotMatch((await build()).stdout, /^ +(?:CC|AS|AR|LD|MODPOST) /m);
  },
);
