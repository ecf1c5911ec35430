import assert from "node:assert/strict";
import { mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { trees } from "../bench/source-trees.ts";
import { createClusterRack } from "../support/cluster-rack.ts";
import { timeLimit } from "../support/time-limit.ts";
import { configureTinyLinux, imageOfMake, linuxEnvironment, linuxImage } from "../support/tiny-linux.ts";

/** Needs root, cgroup v2, the tools that build Linux, and a Debian mirror for its source. */
const machines = 14;

/** mpmake shows only the output of the attempt that counts, so this wrapper reports each compilation once. */
const compiler = `#!/bin/sh
case "$*" in *" -c "*.[cS]) echo "compiled in $(readlink /proc/self/ns/net)" ;; esac
exec /usr/bin/gcc "$@"
`;

test("mpmake builds the same tinyconfig Linux as make, on 14 machines", timeLimit(3600), async (t) => {
  const nodes = await createClusterRack(machines);
  t.after(nodes.dispose);
  const expected = await imageOfMake(nodes.shared);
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
  const { stdout, stderr } = await execa("nsenter", argv, { cwd, env, extendEnv: false, stdin: "ignore" });

  const networks = [...stdout.matchAll(/^compiled in net:\[(\d+)\]$/gm)].map((match) => Number(match[1]));
  const remote = networks.filter((network) => network !== statSync(home).ino);
  t.diagnostic(`${remote.length} of ${networks.length} compilations ran on ${new Set(remote).size} nodes`);
  t.diagnostic(stderr);
  assert.ok(readFileSync(join(cwd, linuxImage)).equals(readFileSync(expected)), "the images differ");
  assert.ok(remote.length >= 0.8 * networks.length, "less than 80 % of the compilations ran on nodes");
  assert.equal(new Set(remote).size, machines - 1);
});
