import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { execa } from "execa";
import { scaled } from "../general/time-limit.ts";
import { type PrivateStore, privateStore } from "../images/private-store.ts";
import { cachedCompilerEnv } from "../jobs/cached-compiler.ts";
import { type BootLab, bootLab, checkout, command, expectSuccess } from "../lab/boot-lab.ts";
import { checkTranscript, type Command, type Result, type Scene } from "./transcript.ts";

export type ManualLab = {
  rack: BootLab;
  /** Runs a shell command on the lab's head. The command and its output have the paths of an installed head. */
  run: (command: Pick<Command, "text" | "user">) => Promise<Result>;
  /** Runs the commands of a page in `docs/`, and compares their output with it. */
  check: (page: string, scene?: Omit<Scene, "directory" | "run">) => Promise<void>;
};

/** Starts a lab for a page of the manual. `flags` are those of `lab up`. A user's commands need `lab add-user` first. */
export async function manualLab(
  t: TestContext,
  flags: readonly string[],
  store?: PrivateStore,
): Promise<ManualLab> {
  const rack = bootLab();
  const images = store ?? (await privateStore("debian-13"));
  t.after(async () => {
    await rack.lab("down");
    images.remove();
  });
  expectSuccess(await rack.lab("up", "--image-store", images.store, ...flags), ["lab up"]);
  const { paths } = rack;
  const directory = join(images.files, "root");
  mkdirSync(directory, { recursive: true });

  const installedPaths = new Map([
    [images.store, "/var/lib/provision/images"],
    [paths.headState, "/var/lib/provision"],
    [paths.config, "/etc/provision/provision.yaml"],
    [paths.socket, "/run/provision/api.sock"],
    [directory, "/root"],
  ]);
  // Commands also name /root on nodes, so that path is translated only in the output.
  const labPaths = new Map([...installedPaths].slice(0, -1).map(([lab, installed]) => [installed, lab]));
  const variables = `PROVISION_CONFIG=${paths.config} PROVISION_AGENT_SOCKET=${paths.directory}/agent.sock`;
  const programs = `${paths.headState}/native/bin:${checkout}/bin`;

  const run: ManualLab["run"] = async ({ text, user }) => {
    const script = `export ${variables} PATH=${programs}:$PATH; set -o pipefail; exec 2>&1\n${translate(text, labPaths)}`;
    const shell = user === "" ? ["bash"] : ["su", "--login", user];
    const { all, exitCode } = await execa(
      command,
      ["lab", "exec", "--name", rack.name, "--", ...shell, "-c", script],
      {
        cwd: directory,
        env: { ...cachedCompilerEnv, TZ: "UTC" },
        stdin: "ignore",
        all: true,
        reject: false,
        timeout: scaled(900_000),
      },
    );
    return { output: translate(all, installedPaths), exitCode };
  };
  return {
    rack,
    run,
    check: (page, scene) => checkTranscript(join(checkout, "docs", page), { ...scene, directory, run }),
  };
}

function translate(text: string, paths: ReadonlyMap<string, string>): string {
  const anyPath = new RegExp([...paths.keys()].map((path) => RegExp.escape(path)).join("|"), "g");
  return text.replaceAll(anyPath, (path) => paths.get(path) ?? path);
}
