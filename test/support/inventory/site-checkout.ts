import { chmodSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

/** Writes files below a directory, with modes that do not depend on the umask, and returns the directory. */
export function writeSiteFiles(
  directory: string,
  files: Record<string, string | Uint8Array>,
  mode = 0o644,
): string {
  for (const [name, content] of Object.entries(files)) {
    const file = join(directory, name);
    mkdirSync(dirname(file), { recursive: true });
    chmodSync(dirname(file), 0o755);
    writeFileSync(file, content);
    chmodSync(file, mode);
  }
  return directory;
}

/** Returns a small site. In each version, the variable has another name and every file differs. */
export function siteVersion(version: number): Record<string, string> {
  return {
    "cluster.yaml": `version: 1
groups: {compute: {}}
nodes:
  n1: {image: work, settings: {variables: {name${version}: Lab}, files: {/etc/motd: {template: motd}}}}
`,
    "templates/motd.hbs": `{{variables.name${version}}} ${version}\n`,
    "slurm.conf": `PartitionName=batch Nodes=ALL MaxTime=${version}-0\n`,
    "images.d/work/image.yaml": "from: debian-13\n",
    "images.d/work/rootfs/etc/version": `${version}\n`,
  };
}
