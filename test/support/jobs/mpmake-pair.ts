import assert from "node:assert/strict";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, beforeEach } from "node:test";
import { execa } from "execa";
import { type ClusterRack, createClusterRack } from "../cluster/cluster-rack.ts";
import { scaled } from "../general/time-limit.ts";

/**
 * A test file that imports this builds on n001, and sends recipes to n002. Both are full agents, and each has its own files in the directory `local`.
 * Needs root, cgroup v2, make and a C compiler.
 */
export const user = { uid: 64_002, gid: 64_002 };
export let nodes: ClusterRack;
export let work: string;
export let local: string;
export let ofNode: string;

const localFiles = `
  umask 022
  script() { printf '#!/bin/sh\\n%s\\n' "$2" >"$1"; chmod +x "$1"; }
  mkdir local; cd local; mkdir bin early include names; mkdir -m 1777 out tmp small read-only; mkdir -m 700 private; chown ${user.uid} private
  echo home >data; echo equal >equal; echo 'int equal;' >include/equal.h; echo 'int home;' >include/site.h
  script bin/tool 'echo home'; script bin/equal-tool 'echo equal'; ln -s equal choice; ln -s bin current
  cp -a ../local ../node; cd ../node
  echo node >data; echo 'int node;' >include/site.h; script bin/tool 'echo node'; ln -sf data choice; ln -sfn early current; mkdir only-node
  cd ../local; touch names/only-home include/optional.h
  script early/equal-tool 'echo early'; script bin/home-tool 'echo home'`;

before(async () => {
  nodes = await createClusterRack(2);
  [work, local, ofNode] = ["shared/work", "local", "node"].map((name) => join(nodes.place, name));
  await execa("sh", ["-ec", localFiles], { cwd: nodes.place });
  nodes.start(1);
  // On the node, `tmp` is full.
  const full = `mount -t tmpfs -o size=4k none ${local}/tmp; echo >${local}/tmp/filler`;
  const limited = `mount -t tmpfs -o size=16k none ${local}/small; mount -t tmpfs -r none ${local}/read-only`;
  nodes.start(2, undefined, `mount --bind ${ofNode} ${local}; ${full}; ${limited}`);
  for (const id of [1, 2]) await nodes.knows(id, "1:alive 2:alive");
});

after(async () => {
  await nodes.dispose();
  rmSync(`/tmp/mpmake-${user.uid}`, { recursive: true, force: true });
});

beforeEach(async () => {
  rmSync(work, { recursive: true, force: true });
  mkdirSync(work);
  await execa("chown", [`${user.uid}:${user.gid}`, work]);
});

/** Runs a script of bash as a user on n001, with one CPU. `$L` is the local directory. */
export function bash(script: string) {
  const network = `--net=/run/netns/${nodes.rack.client("n001").namespace}`;
  const login = [network, `--setuid=${user.uid}`, `--setgid=${user.gid}`, "taskset", "-c", "0"];
  const env = {
    ...nodes.command(1, "mpmake").env,
    PATH: `${nodes.place}:${local}/bin:/usr/bin:/bin`,
    L: local,
    MPMAKE_SLOTS: "3",
    MPMAKE_NODE_SHELL: join(nodes.place, "native/mpmake/sh"),
  };
  const options = {
    env,
    extendEnv: false,
    reject: false,
    cwd: work,
    stdin: "ignore",
    timeout: scaled(120_000),
  } as const;
  return execa("nsenter", [...login, "bash", "--norc", "-c", script], options);
}

/** Builds the target `out` with a recipe of one line. `command` is the script that starts mpmake, which it calls `build`. */
export async function build(recipe: string, command = "build") {
  writeFileSync(join(work, "Makefile"), `out:\n\t@${recipe}\n`);
  const result = await bash(`build() { mpmake -B --force-remote --summary "$@"; }; ${command}`);
  assert.equal(result.exitCode, 0, `${recipe}\n${result.stderr}`);
  return { stdout: result.stdout, stderr: result.stderr.replaceAll(local, "$L") };
}

export async function assertRemote(recipe: string, command?: string): Promise<void> {
  assert.match(
    (await build(recipe, command)).stderr,
    /^mpmake: 0 recipes here, 1 on other nodes[^\n]*$/,
    recipe,
  );
}

export async function assertStays(
  recipe: string,
  reason: string,
  output: string,
  command?: string,
): Promise<void> {
  const { stdout, stderr } = await build(recipe, command);
  assert.equal(stdout, output, recipe);
  assert.match(stderr, /^mpmake: 1 recipes here, 0 on other nodes/m, recipe);
  assert.ok(stderr.includes(reason), `${recipe}\n${stderr}`);
}

export const read = (name: string): string => readFileSync(join(work, name), "utf8");
