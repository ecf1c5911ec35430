import { statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";
import { createClusterRack } from "../cluster/cluster-rack.ts";
import { timeLimit } from "../general/time-limit.ts";
import { crashCommand } from "./recipes.ts";

export const user = 64_074;

const [home, doomed, different, full] = [1, 2, 3, 4];
const ids = [home, doomed, different, full];

export type BuildResult = { exitCode?: number; stdout: string; stderr: string };

export type CampaignRack = {
  shared: string;
  /** Runs a command as a user with one CPU on the home node. */
  run: (cwd: string, argv: readonly string[], env: Record<string, string>) => Promise<BuildResult>;
  /** Returns true for the text of the link /proc/self/ns/net on the home node. */
  isHome: (network: string) => boolean;
  /** Kills a node if the build runs `crashCommand` there, and restarts it after the build. Returns true in that case. */
  crashDuring: (build: Promise<unknown>) => Promise<boolean>;
  dispose: () => Promise<void>;
};

/** Starts a home node and three others. Each has its own files in $LOCAL and its own $TMPDIR, which is full on one and tiny on another. */
export async function startCampaignRack(): Promise<CampaignRack> {
  const nodes = await createClusterRack(ids.length);
  const local = join(nodes.place, "local");
  const network = (id: number): string => `/run/netns/${nodes.rack.client(`n00${id}`).namespace}`;
  const files = (id: number): string =>
    `cd ${local}; mkdir -m 1777 tmp; echo ${id} >differs; echo ${id === different} >differs-on-one`;
  const start = (id: number): void => {
    const fill = `mount -t tmpfs -o size=${id === doomed ? "16m" : "32k"} none tmp; ${id === full ? "fallocate -l 32k tmp/filler" : ":"}`;
    const mounts = `mount -t tmpfs -o mode=755 none ${local}; ${files(id)}; ${fill}`;
    // With an empty list of processes, a node is idle whatever else this machine runs.
    nodes.start(id, "/dev/null", id === home ? undefined : mounts);
  };
  const allAlive = async (): Promise<void> => {
    for (const id of ids) await nodes.knows(id, ids.map((each) => `${each}:alive`).join(" "));
  };
  await execa("sh", ["-ec", `mkdir ${local}; ${files(home)}; echo home >only-home`]);
  for (const id of ids) start(id);
  await allAlive();
  const login = [`--net=${network(home)}`, `--setuid=${user}`, `--setgid=${user}`, "taskset", "-c", "0"];
  const environment = {
    ...nodes.command(home, "mpmake").env,
    PATH: `${nodes.place}:/usr/bin:/bin`,
    MPMAKE_NODE_SHELL: join(nodes.place, "native/mpmake/sh"),
    LOCAL: local,
    TMPDIR: join(local, "tmp"),
    HOME_NETWORK: String(statSync(network(home)).ino),
    DOOMED_NETWORK: String(statSync(network(doomed)).ino),
  };
  const options = { extendEnv: false, reject: false, stdin: "ignore", ...timeLimit(120) } as const;
  return {
    shared: nodes.shared,
    run: (cwd, argv, env) =>
      execa("nsenter", [...login, ...argv], { ...options, cwd, env: { ...environment, ...env } }),
    isHome: (text) => text.includes(`[${environment.HOME_NETWORK}]`),
    crashDuring: async (build) => {
      const ended = build.then(() => true);
      do if (await Promise.race([ended, sleep(500, false)])) return false;
      while (nodes.processes(crashCommand.replace(" ", "\0"), doomed).length === 0);
      await nodes.end(doomed);
      await ended;
      start(doomed);
      await allAlive();
      return true;
    },
    dispose: nodes.dispose,
  };
}
