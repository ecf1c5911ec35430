/** Records the stored state and the interface of a commit in releases/. Run it with scripts/record-release. */
import { execa } from "execa";
import { cpSync, globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join, resolve } from "node:path";
import { gunzipSync } from "node:zlib";
import { checkOut } from "../support/releases/release-checkout.ts";
import { describeInterface } from "./describe-interface.ts";
import { describeStep, type Json, releasesDirectory, type Step } from "./fixtures.ts";
import { createMask } from "./mask.ts";
import { runInSandbox } from "./sandbox/run.ts";
import { suites } from "./scenario/suites.ts";

const repository = resolve(import.meta.dirname, "../..");

/** Throws unless the step succeeded or failed as the scenario intends. */
function checkIntent(step: Step, result: Json): void {
  const { error, exit = 0, status = 200 } = result as { error?: string; exit?: number; status?: number };
  const failed = exit !== 0 || status >= 400;
  if (error !== undefined || failed !== (step.fails === true)) {
    throw new Error(
      `expected ${step.fails ? "a failure" : "success"}, got ${JSON.stringify(result).slice(0, 1000)}`,
    );
  }
}

async function record(commit: string, directory: string): Promise<string[]> {
  const [checkout, output] = [join(directory, "checkout"), join(directory, "output")];
  mkdirSync(output);
  await checkOut(commit, checkout);
  const archive = join(output, "state.tar.gz");
  const offered = await describeInterface(checkout);
  // The second run shows which values are random.
  const first = await runInSandbox({ checkout, suites, archive });
  const second = await runInSandbox({ checkout, suites, archive, state: first.state });
  const mask = createMask(Object.values(suites).flat(), first.state.savedAtMs);
  const hasLocalPath = (text: string): boolean =>
    [directory, repository, process.execPath].some((path) => text.includes(path));
  const errors: string[] = [];
  if (hasLocalPath(gunzipSync(readFileSync(archive)).toString("latin1")))
    errors.push("The stored state contains a path of this machine.");
  for (const [name, steps] of Object.entries(suites)) {
    const lines = steps.map((step, index) => {
      const [one = null, two = null] = [first, second].map(({ results }) => results[name]?.[index]);
      try {
        for (const result of [one, two]) checkIntent(step, result);
        const line = JSON.stringify({ step, expected: mask(step, one, two) });
        if (hasLocalPath(line)) throw new Error("contains a path of this machine");
        return `${line}\n`;
      } catch (error) {
        errors.push(`${name}: ${describeStep(step)}\n  ${String(error)}`);
        return "";
      }
    });
    writeFileSync(join(output, `${name}.jsonl`), lines.join(""));
  }
  writeFileSync(join(output, "state.json"), `${JSON.stringify(first.state, undefined, 2)}\n`);
  writeFileSync(join(output, "interface.json"), `${JSON.stringify(offered, undefined, 2)}\n`);
  if (errors.length > 0) return errors;
  // Only the latest release keeps the recording of its interface.
  for (const file of globSync(join(releasesDirectory, "*/*")))
    if (!/^(?:state\.|stored-)/.test(basename(file))) rmSync(file);
  const target = join(releasesDirectory, commit);
  rmSync(target, { recursive: true, force: true });
  cpSync(output, target, { recursive: true });
  console.log(`Recorded ${target}`);
  return [];
}

const [revision, ...extra] = process.argv.slice(2);
if (revision === undefined || revision.startsWith("-") || extra.length > 0 || process.getuid?.() !== 0) {
  console.error("usage: sudo scripts/record-release COMMIT");
  process.exit(2);
}
const { stdout: commit } = await execa({
  cwd: repository,
})`git rev-parse --short=7 ${`${revision}^{commit}`}`;
const directory = mkdtempSync(join(tmpdir(), "provision-release-"));
try {
  const errors = await record(commit, directory);
  if (errors.length > 0) {
    console.error(`${errors.join("\n")}\nNothing was recorded.`);
    process.exitCode = 1;
  }
} finally {
  rmSync(directory, { recursive: true, force: true });
}
