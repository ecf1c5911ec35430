import { open } from "node:fs/promises";
import { machine, release } from "node:os";
import { limits } from "../../base/lib/limits.ts";
import { readDistribution } from "../../base/os/distribution.ts";
import { execa } from "../../base/os/execa.ts";
import { packageName, packageTable } from "../../base/os/system-packages.ts";
import { installation, installationRoot, provisionVersion } from "../../paths.ts";

const programMs = 60_000;

/** Returns the versions of Provision, the operating system and the packages that Provision uses. */
export async function readVersions(searchPath: string): Promise<object> {
  const { name, family } = readDistribution();
  const names = packageTable().packages.flatMap(
    ({ debianPackage }) => packageName(debianPackage, family) ?? [],
  );
  const [packages, commit] = await Promise.all([
    family === "el"
      ? runProgram(searchPath, "rpm", "--query", "--queryformat", "%{NAME} %{EVR}\\n", ...names)
      : runProgram(searchPath, "dpkg-query", "--show", ...names),
    installation === "checkout"
      ? runProgram(searchPath, "git", "-C", installationRoot, "log", "-1", "--format=%h")
      : undefined,
  ]);
  const installed = [...packages.output.matchAll(/^(\S+)[ \t](\S+)$/gm)];
  return {
    provision: provisionVersion,
    installation,
    ...(commit?.output ? { commit: commit.output } : {}),
    node: process.version,
    distribution: name,
    kernel: `${release()} ${machine()}`,
    packages: Object.fromEntries(installed.map(([, each = "", version]) => [each, version])),
  };
}

/** Returns the end of the head's log. @throws if the journal has none */
export async function readHeadLog(searchPath: string): Promise<string> {
  const flags = [
    "--unit=provision",
    `--lines=${limits.reportLines}`,
    "--output=short-iso-precise",
    "--quiet",
  ];
  const { output, error } = await runProgram(searchPath, "journalctl", ...flags, "--no-pager");
  if (output === "") throw new Error(error || "the journal has no entries of the unit provision");
  return output;
}

/** Returns the last whole lines of a log file. */
export async function readLogFile(file: string): Promise<string> {
  await using handle = await open(file);
  const position = Math.max(0, (await handle.stat()).size - limits.reportFileBytes);
  const { buffer, bytesRead } = await handle.read(Buffer.alloc(limits.reportFileBytes), { position });
  const text = buffer.toString("utf8", 0, bytesRead);
  // The rest of a secret that was cut would not be recognized.
  return position === 0 ? text : text.replace(/^.*\n?/, "");
}

/** Ignores the exit status, because a query for packages fails if one of them is not installed. */
async function runProgram(
  searchPath: string,
  file: string,
  ...args: string[]
): Promise<{ output: string; error: string }> {
  const options = { env: { PATH: searchPath }, reject: false, stdin: "ignore", timeout: programMs } as const;
  const { stdout, stderr, code } = await execa(file, args, options);
  return code === "ENOENT"
    ? { output: "", error: `${file} is not installed` }
    : { output: stdout, error: stderr };
}
