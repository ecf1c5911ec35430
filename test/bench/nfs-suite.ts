import { mkdirSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { execa } from "execa";
import { type BootLab, bootLab, checkout, eventually, expectSuccess } from "../support/lab/boot-lab.ts";
import { asUserIn, createPrivateDirectory } from "../support/jobs/same-files.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ours, type Row } from "./report.ts";

const withoutRefresh = "a login, without the refresh";
const directory = "/home/bench";

/** Counts the NFS requests that jobs cause, between two lab nodes with NFS-Ganesha. It needs the image debian-13. */
export async function nfsSuite({ workplace, quick }: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  const lab = bootLab(`bench-${process.pid}`);
  workplace.say("nfs, counting the requests of jobs between two lab nodes");
  try {
    expectSuccess(await lab.lab("up", "--nodes", "2", "--firmware", "bios"), ["lab up"]);
    await countRequests(lab, measurements, quick ? 3 : 10);
  } catch (error) {
    measurements.fail(ours, error);
  } finally {
    await lab.lab("down");
  }
  return measurements.rows("nfs");
}

/** Measures in a lab whose nodes n001 and n002 are up. */
export async function countRequests(lab: BootLab, measurements: Measurements, count: number): Promise<void> {
  const onHead = join(lab.paths.home, "bench");
  createPrivateDirectory(onHead);
  const job = (command: string): string => `mexec -n n002 ${command}`;
  const run = (node: string, lines: readonly string[]): Promise<string> =>
    lab.on(node, asUserIn(directory, lines.join(" && ")));
  const perLine = async (node: string, lines: readonly string[]): Promise<[number, number]> => {
    const both = (): Promise<[number, number]> => Promise.all([requests(lab, "n001"), requests(lab, "n002")]);
    const before = await both();
    await run(node, lines);
    const after = await both();
    return [(after[0] - before[0]) / lines.length, (after[1] - before[1]) / lines.length];
  };
  await eventually("n002 accepts jobs", 120, () => run("n001", [job("true")]).catch(() => undefined));
  const [home, remote] = await perLine("n001", Array<string>(count).fill(job("/bin/true")));
  measurements.add("an empty job, on its home node", ours, "requests", home);
  measurements.add("an empty job, on the node that runs it", ours, "requests", remote);

  const lines = (await preprocessorLines(onHead)).slice(0, count);
  await run("n002", lines);
  const name = "reading the headers of a C file";
  measurements.add(name, withoutRefresh, "requests", (await perLine("n002", lines))[1]);
  measurements.add(name, ours, "requests", (await perLine("n001", lines.map(job)))[1]);
}

/** Returns the requests that a node has sent for /home. SEQUENCE and STATFS renew its lease and check the mount, with or without jobs. */
async function requests({ on }: BootLab, node: string): Promise<number> {
  const program =
    '$1 == "device" { ours = $5 == "/home" } ours && $1 ~ /^[A-Z_]+:$/ && $1 !~ /SEQUENCE|STATFS/ { sum += $2 } END { print sum }';
  return Number(await on(node, `awk '${program}' /proc/self/mountstats`));
}

/**
 * Copies mexecd's sources and this machine's headers to `target`, and returns a command for each source that reads its headers from
 * there. The image has no compiler, so this machine's goes beside them, with its libraries.
 */
async function preprocessorLines(target: string): Promise<string[]> {
  const output = async (program: string, ...words: string[]): Promise<string> =>
    (await execa(program, words)).stdout;
  const sources = join(checkout, "agent/native");
  const files = readdirSync(join(sources, "mexecd")).filter((file) => file.endsWith(".c"));
  const compiler = await output("cc", "-print-prog-name=cc1");
  const libraries = (await output("ldd", compiler)).match(/\/\S+\/lib(?:isl|mpc|mpfr|gmp)\.so\S*/g) ?? [];
  const rules = await output("cc", "-M", ...files.map((file) => join(sources, "mexecd", file)));
  mkdirSync(join(target, "bin"));
  await execa("cp", ["--dereference", compiler, ...libraries, join(target, "bin")]);
  await execa("cp", ["--dereference", "--parents", ...new Set(rules.match(/(?<=\s)\/usr\/\S+/g)), target]);
  await execa("cp", ["--recursive", sources, target]);
  const triplet = await output("cc", "-print-multiarch");
  const includes = [join(dirname(compiler), "include"), `/usr/include/${triplet}`, "/usr/include"];
  const options = `-E -quiet -nostdinc ${includes.map((path) => `-I.${path}`).join(" ")} -o /dev/null`;
  return files.map((file) => `env LD_LIBRARY_PATH=bin bin/cc1 ${options} native/mexecd/${file}`);
}
