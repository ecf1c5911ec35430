import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { buildDeb, installWithNpm, unpackDeb } from "../support/installation/installed.ts";
import { prepareHead } from "./head.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ours, type Row } from "./report.ts";

/** How long the installed command takes, compared with starting the same Node with an empty script. */
export async function startupSuite({ workplace, quick }: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  const directory = workplace.scratch("startup");
  workplace.say("installing the packages");
  const deb = await unpackDeb(await buildDeb(directory), directory);
  const installations = { "Debian package": deb, npm: await installWithNpm("tarball", directory) };
  const head = await prepareHead(workplace, 100);
  const server = await head.start();
  const cases = [
    { name: "--version", words: ["--version"], goal: 4 },
    { name: "list-nodes, 100 nodes", words: ["--config", head.config, "list-nodes"], goal: 6 },
  ];
  try {
    for (const [kind, { bin, env }] of Object.entries(installations)) {
      for (const { name, words, goal } of cases) {
        const run = (): number => millisecondsOf(join(bin, "provision"), words, env);
        run(); // fills the caches
        for (let round = 0; round < (quick ? 7 : 31); round += 1) {
          const [bare, own] = [millisecondsOf(join(deb.root, ".node/bin/node"), ["-e", ""], env), run()];
          measurements.add(`${kind}: ${name}`, ours, "ms", own);
          measurements.add(`${kind}: ${name}`, "bare Node", "ms", bare);
          measurements.addWithGoal(`${kind}: ${name}`, "x bare Node", own / bare, goal);
        }
      }
    }
  } finally {
    await server.stop();
  }
  return measurements.rows("startup");
}

function millisecondsOf(file: string, words: readonly string[], env: Record<string, string>): number {
  const startedMs = performance.now();
  const { status, stderr } = spawnSync(file, words, { env, encoding: "utf8" });
  if (status !== 0) throw new Error(`${file} failed: ${stderr}`);
  return performance.now() - startedMs;
}
