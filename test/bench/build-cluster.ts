import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { type ClusterRack, createClusterRack } from "../support/cluster/cluster-rack.ts";
import { type Farm, type FarmName, startFarm } from "./compile-farms.ts";
import type { Bench } from "./measuring.ts";
import { ProcessorShares } from "./processor-share.ts";
import type { Tree } from "./source-trees.ts";

export async function withCluster(count: number, use: (cluster: Cluster) => Promise<void>): Promise<void> {
  const shares = new ProcessorShares();
  const nodes = await createClusterRack(count);
  try {
    const { members } = nodes.membership;
    const groups = members.map(({ name }) => shares.make(name));
    for (const { id } of members) nodes.start(id, groups[id - 1]);
    for (const { id } of members)
      await nodes.knows(id, members.map((member) => `${member.id}:alive`).join(" "));
    for (const [at, group] of groups.entries()) ProcessorShares.fill(group, await networkIdOf(nodes, at + 1));
    await use({ nodes, groups, shares });
  } finally {
    await nodes.dispose();
    shares.dispose();
  }
}

/** Whole agents, and the group of processes of each. */
export type Cluster = { nodes: ClusterRack; groups: readonly string[]; shares: ProcessorShares };

const nameOf = (id: number): string => `n${String(id).padStart(3, "0")}`;
const networkOf = (nodes: ClusterRack, id: number): string =>
  `--net=/run/netns/${nodes.rack.client(nameOf(id)).namespace}`;

export async function networkIdOf(nodes: ClusterRack, id: number): Promise<string> {
  return (await execa("nsenter", [networkOf(nodes, id), "readlink", "/proc/self/ns/net"])).stdout;
}

type Build = {
  cwd: string;
  file: string;
  words: readonly string[];
  env?: Record<string, string>;
};

/** On the home, which has one processor. */
export async function build(
  { nodes, groups: [home] }: Cluster,
  { cwd, file, words, env = {} }: Build,
): Promise<Spent> {
  const script = `echo $$ > ${home}; TIMEFORMAT='%R %U %S'; time taskset -c 0 nsenter ${networkOf(nodes, 1)} "$@" >/dev/null`;
  // Bash reads .bashrc if its input is a socket, and that may change PATH.
  const { stderr } = await execa("bash", ["--norc", "-c", script, "build", file, ...words], {
    cwd,
    env: {
      ...nodes.command(1, "mpmake").env,
      MPMAKE_NODE_SHELL: join(nodes.place, "native/mpmake/sh"),
      ...env,
    },
    extendEnv: false,
  });
  const [seconds = 0, user = 0, system = 0] = (stderr.trim().split("\n").at(-1) ?? "").split(" ").map(Number);
  return { seconds, cpuSeconds: user + system };
}
export type Spent = { seconds: number; cpuSeconds: number };

/** The names of the agent and of mexecd. */
export const agentPrograms = /^(?:node|mexec)/;

/** Returns the CPU time so far of the matching processes on these machines, with that of the children which they have reaped. */
export async function daemonSeconds(
  nodes: ClusterRack,
  ids: readonly number[],
  programs: RegExp,
): Promise<number> {
  const networks = await Promise.all(ids.map((id) => networkIdOf(nodes, id)));
  let ticks = 0;
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    try {
      if (!networks.includes(readlinkSync(`/proc/${pid}/ns/net`))) continue;
      const [, name = "", fields = ""] =
        /\((.*)\) (.*)/.exec(readFileSync(`/proc/${pid}/stat`, "utf8")) ?? [];
      if (programs.test(name)) for (const field of fields.split(" ").slice(11, 15)) ticks += Number(field);
    } catch {
      // It has ended meanwhile.
    }
  }
  return ticks / 100;
}

export async function startFarms(
  bench: Bench,
  { nodes, shares }: Cluster,
  tree: Tree,
  failed: (farm: FarmName, error: unknown) => void,
): Promise<Map<FarmName, Farm & Pick<Cluster, "groups">>> {
  const { members } = nodes.membership;
  const farms = new Map<FarmName, Farm & Pick<Cluster, "groups">>();
  for (const each of ["distcc", "icecream"] as const) {
    const groups = members.map(({ name }) => shares.make(`${each}-${name}`));
    const farmMachines = members.map(({ id, address }) => ({
      address,
      enter: [
        "bash",
        "-c",
        `echo $$ > ${groups[id - 1]}; exec nsenter ${networkOf(nodes, id)} "$@"`,
        "enter",
      ],
    }));
    try {
      farms.set(each, {
        ...(await startFarm[each](bench, farmMachines, join(nodes.place, tree.package))),
        groups,
      });
    } catch (error) {
      failed(each, error);
    }
  }
  return farms;
}
