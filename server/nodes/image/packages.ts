import { mkdtempSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { removeTreeSync } from "../../../common/remove-tree.ts";
import { AppError } from "../../base/lib/errors.ts";
import { execa } from "../../base/os/execa.ts";
import { distributionOf } from "./distribution.ts";
import { lastWords } from "./failure.ts";
import { resolveInside, Tree } from "./foreign-tree.ts";
import { runInside } from "./inside.ts";
import { sandboxed } from "./sandbox.ts";

/** The format of the packages that a tree is made of. */
export type PackageFormat = "deb" | "rpm";

/** Each has a file in images/packages/. */
export type PackageManager = "apt" | "dnf" | "none";

export type QueryOptions = { signal: AbortSignal; environment: Readonly<Record<string, string | undefined>> };

const dpkgDatabase = "/var/lib/dpkg/status";

const rpmFormat = "%{NAME} %{EVR}\\n";

/** The files of rpm's three database formats, in its old and its new directory. */
const rpmDatabases = ["/var/lib/rpm", "/usr/lib/sysimage/rpm"].flatMap((directory) =>
  ["rpmdb.sqlite", "Packages", "Packages.db"].map((file) => `${directory}/${file}`),
);

/** A tree can have the tools of both formats, so its distribution decides. For an unknown distribution, the databases do. */
export function packageFormatOf(root: string): PackageFormat | undefined {
  const { family } = distributionOf(new Tree(root));
  if (family !== "other") return family === "rpm" ? "rpm" : "deb";
  if (Object.keys(dpkgPackages(root)).length > 0) return "deb";
  return rpmDatabases.some((file) => has(root, file)) ? "rpm" : undefined;
}

/** Returns the program that installs packages into a tree. */
export function packageManagerOf(root: string): PackageManager {
  const format = packageFormatOf(root);
  if (format === "rpm") return has(root, "/usr/bin/dnf5") || hasFullDnf(root) ? "dnf" : "none";
  return has(root, "/usr/bin/apt-get") ? "apt" : "none";
}

/** Minimal container images can link dnf to microdnf, which has few of dnf's commands and options. */
function hasFullDnf(root: string): boolean {
  const program = resolveInside(root, "/usr/bin/dnf");
  return program !== undefined && path.basename(program) !== "microdnf";
}

/**
 * Returns the names and versions of a tree's packages. Only the tree's own rpm is sure to read its database, and it writes lock files
 * there, so call this before the tree is sealed.
 */
export async function packagesOf(
  root: string,
  { signal, environment }: QueryOptions,
): Promise<Record<string, string>> {
  if (packageFormatOf(root) !== "rpm") return dpkgPackages(root);
  if (!has(root, "/usr/bin/rpm") && !has(root, "/bin/rpm")) return {};
  const shared = mkdtempSync(path.join(tmpdir(), "provision-rpm-"));
  const result = await runInside(
    {
      root,
      shared,
      command: ["rpm", "--query", "--all", "--queryformat", rpmFormat],
      network: false,
      terminal: false,
      path: environment["PATH"],
      environment: { HOME: "/root" },
    },
    { stdin: "ignore", cancelSignal: signal, killSignal: "SIGKILL" },
  );
  removeTreeSync(shared);
  signal.throwIfAborted();
  if (result.failed) {
    const reason = lastWords(result.stderr.split("\n")).map((line) => `  ${line}`);
    throw new AppError("invalid", ["the image's rpm cannot list its packages:", ...reason].join("\n"), {
      hint: "repair the database in the source with rpm --rebuilddb",
    });
  }
  return rpmPackages(result.stdout);
}

/** Like `packagesOf`, for a sealed tree. rpm reads a copy of its database, so that the tree stays unchanged. */
export async function storedPackagesOf(
  root: string,
  { signal, environment }: QueryOptions,
): Promise<Record<string, string>> {
  if (packageFormatOf(root) !== "rpm") return dpkgPackages(root);
  const database = rpmDatabases.find((file) => has(root, file));
  if (database === undefined) return {};
  const { file, args, env } = sandboxed(
    environment["PATH"] ?? "/usr/sbin:/usr/bin:/sbin:/bin",
    { root, hostname: "image", mounts: {}, network: false },
    `cp -RL ${path.dirname(database)} /tmp/rpmdb; rpm --dbpath /tmp/rpmdb --query --all --queryformat '${rpmFormat}'`,
  );
  const result = await execa(file, args, {
    env,
    extendEnv: false,
    reject: false,
    stdin: "ignore",
    cancelSignal: signal,
    killSignal: "SIGKILL",
  });
  if (!result.failed) return rpmPackages(result.stdout);
  throw new AppError(
    "environment",
    `cannot list the packages in ${root}: ${result.stderr || result.shortMessage}`,
    { hint: "run the command as root" },
  );
}

/** Returns when a package of the tree last changed, or the present time if that is unknown. No package can be newer. */
export function packageDatabaseTime(root: string): number {
  const times = [dpkgDatabase, ...rpmDatabases]
    .flatMap((file) => resolveInside(root, file) ?? [])
    .map((file) => Math.floor(statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0))
    // Reproducible archives give all files a date in 1970 or 1980.
    .filter((atMs) => atMs > Date.UTC(2001, 0));
  return times.length === 0 ? Date.now() : Math.max(...times);
}

function rpmPackages(output: string): Record<string, string> {
  return sortedByName(
    [...output.matchAll(/^(\S+) (\S+)$/gm)]
      .map(([, name = "", version = ""]): Entry => [name, version])
      // rpm stores imported keys as packages of this name.
      .filter(([name]) => name !== "gpg-pubkey"),
  );
}

type Entry = [name: string, version: string];

function dpkgPackages(root: string): Record<string, string> {
  return installedPackages(new Tree(root).text(dpkgDatabase));
}

/** Returns the virtual packages that a tree's Debian packages provide. */
export function providedPackages(root: string): Set<string> {
  const fields = [...new Tree(root).text(dpkgDatabase).matchAll(/^Provides: (.*)$/gm)];
  return new Set(fields.flatMap(([, list = ""]) => list.split(", ").map((each) => each.replace(/ .*/, ""))));
}

/** Names and versions of the packages that are installed, from the text of /var/lib/dpkg/status (deb-control(5)). */
export function installedPackages(status: string): Record<string, string> {
  const packages: Entry[] = [];
  for (const paragraph of status.split(/\n\n+/)) {
    const field = (name: string): string | undefined => {
      return new RegExp(`^${name}: (.*)$`, "m").exec(paragraph)?.[1];
    };
    const name = field("Package");
    const version = field("Version");
    // The first word is the selection, which is `hold` for a pinned package.
    const installed = field("Status")?.endsWith(" ok installed") ?? false;
    if (name === undefined || version === undefined || !installed) continue;
    packages.push([name, version]);
  }
  return sortedByName(packages);
}

function sortedByName(packages: readonly Entry[]): Record<string, string> {
  return Object.fromEntries(packages.toSorted(([left], [right]) => (left < right ? -1 : 1)));
}

function has(root: string, file: string): boolean {
  return resolveInside(root, file) !== undefined;
}
