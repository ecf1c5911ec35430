import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";

/** Where Debian's own package sources are configured; a deb822 file. */
const debianSources = "/etc/apt/sources.list.d/debian.sources";

/** The release itself: mirrors of its security updates drop the source of all but the newest, and lists may be older than that. */
function releaseSources(): string {
  const archives = readFileSync(debianSources, "utf8").split(/\n\s*\n/);
  const ofRelease = archives.filter((archive) => !/^URIs:.*security/m.test(archive));
  return ofRelease.join("\n\n").replaceAll(/^Types: deb$/gm, "Types: deb-src");
}

/**
 * The upstream source of a Debian package, unpacked into the cache: a directory with nothing built in it. Throws with apt's own words where the archive
 * gives none.
 */
export async function sourceOf(cache: string, name: string, say: (text: string) => void): Promise<string> {
  const directory = join(cache, "sources");
  const kept = join(directory, name);
  if (existsSync(kept)) return kept;
  say(`downloading the source of the Debian package ${name} (cached in ${directory})`);
  const work = join(directory, `.${name}`);
  rmSync(work, { recursive: true, force: true });
  mkdirSync(join(work, "lists/partial"), { recursive: true });
  const list = join(work, "debian.sources");
  writeFileSync(list, releaseSources());
  const own = {
    "Dir::State::lists": join(work, "lists"),
    "Dir::Etc::SourceList": list,
    "Dir::Etc::SourceParts": "/nonexistent",
  };
  const words = { ...own, "APT::Sandbox::User": "root", "Debug::NoLocking": "1" };
  const options = Object.entries(words).flatMap(([key, value]) => ["-o", `${key}=${value}`]);
  await execa("apt-get", ["update", "-q", ...options], { cwd: work });
  await execa("apt-get", ["source", "--download-only", "-q", ...options, name], { cwd: work });
  const tar = readdirSync(work).find((file) => /\.orig\.tar\.\w+$/.test(file));
  if (tar === undefined) throw new Error(`the source package ${name} has no upstream archive`);
  mkdirSync(join(work, "tree"));
  await execa("tar", ["-xf", tar, "-C", "tree", "--strip-components=1"], { cwd: work });
  renameSync(join(work, "tree"), kept);
  rmSync(work, { recursive: true });
  return kept;
}
