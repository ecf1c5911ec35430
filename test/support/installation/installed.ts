import { chmodSync, mkdirSync, mkdtempSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { cachedCompilerEnv } from "../jobs/cached-compiler.ts";

const checkout = join(import.meta.dirname, "../../..");

/** Provision as a package installs it, in a temporary directory. */
export type Installed = {
  /** Holds the commands. */
  bin: string;
  /** The top of the installation. */
  root: string;
  /** An environment in which the checkout and its Node cannot be found. */
  env: Record<string, string>;
};

/** Creates a temporary directory that every user can enter. The caller removes it. */
export function publicDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), "provision-installed-"));
  chmodSync(directory, 0o755);
  return directory;
}

/** Builds the Debian package in `directory` and returns its path. */
export async function buildDeb(directory: string): Promise<string> {
  return (await buildPackages(directory)).join("");
}

/** Runs scripts/package with fast compression, and returns the paths of the packages. */
export async function buildPackages(directory: string, ...flags: string[]): Promise<string[]> {
  const words = ["--fast", "--out", directory, ...flags];
  return (await execa(join(checkout, "scripts/package"), words, { lines: true, env: cachedCompilerEnv }))
    .stdout;
}

/** Unpacks the Debian package below `directory`. In its environment, a compiler, npm and another Node fail when they are run. */
export async function unpackDeb(deb: string, directory: string): Promise<Installed> {
  const [tree, broken] = [join(directory, "tree"), join(directory, "broken")];
  await execa("dpkg-deb", ["--extract", deb, tree]);
  mkdirSync(broken);
  for (const name of ["cc", "gcc", "npm", "node"]) symlinkSync("/bin/false", join(broken, name));
  const bin = join(tree, "usr/bin");
  return {
    bin,
    root: join(tree, "usr/lib/provision"),
    env: { PATH: `${bin}:${broken}:/usr/sbin:/usr/bin:/sbin:/bin` },
  };
}

/** Runs `npm install --global` with the machine's own Node, from the tarball of `npm pack` or from a git URL of the last commit. */
export async function installWithNpm(source: "tarball" | "git", directory: string): Promise<Installed> {
  const systemPath = (process.env["PATH"] ?? "")
    .split(":")
    .filter((each) => !each.startsWith(`${checkout}/`))
    .join(":");
  const npm = (...words: string[]) =>
    execa("npm", words, { cwd: directory, env: { PATH: systemPath, NODE_OPTIONS: "" } });
  const from =
    source === "git"
      ? `git+file://${checkout}`
      : `./${(await npm("pack", "--silent", checkout)).stdout.trim()}`;
  const prefix = join(directory, "prefix");
  await npm("install", "--global", "--prefix", prefix, "--prefer-offline", "--no-audit", "--no-fund", from);
  const bin = join(prefix, "bin");
  return { bin, root: join(prefix, "lib/node_modules/provision"), env: { PATH: `${bin}:${systemPath}` } };
}

/** Runs a command of an installation, outside the checkout. Rejects unless it succeeds. */
export async function runInstalled(
  { env }: Installed,
  ...[command = "", ...words]: string[]
): Promise<string> {
  return (await execa(command, words, { cwd: "/", env, extendEnv: false, stdin: "ignore" })).stdout;
}
