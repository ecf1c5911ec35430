import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { writeFiles } from "../images/apt-repository.ts";
import { inTree } from "./slurm-rack.ts";

/** A controller that Provision knows nothing about. Run its commands in the network namespace that has its address. */
export type SiteController = {
  keyFile: string;
  /** The command that runs munged and slurmctld until it is killed. */
  daemon: string[];
  /** Returns the command that runs a script on the controller's machine. */
  command: (script: string) => string[];
};

/** Prepares a directory for `inTree`, with these files in /etc/slurm. */
export function machineDirectory(
  directory: string,
  files: Readonly<Record<string, string>>,
  hosts = "",
): string {
  for (const name of ["layer", "slurm/munge", "state/slurm/etc/slurm"])
    mkdirSync(join(directory, name), { recursive: true });
  writeFiles(join(directory, "state/slurm/etc/slurm"), files);
  writeFileSync(join(directory, "state/slurm/etc/hosts"), `127.0.0.1 localhost\n${hosts}`);
  return directory;
}

type Site = {
  /** A tree with Debian's packages. */
  root: string;
  directory: string;
  address: string;
  /** The address of each node. */
  nodes: Readonly<Record<string, string>>;
  /** Further lines of slurm.conf, and further files. */
  files?: Readonly<Record<string, string>>;
};

/** Describes a controller with Debian's user and Slurm's default of ReturnToService. */
export function siteController({ root, directory, address, nodes, files = {} }: Site): SiteController {
  const conf = `ClusterName=site
SlurmctldHost=ctl(${address})
SlurmUser=slurm
StateSaveLocation=/var/lib/slurm/slurmctld
SlurmctldParameters=enable_configless
SlurmdParameters=config_overrides
${Object.entries(nodes)
  .map(([name, ip]) => `NodeName=${name} NodeAddr=${ip}`)
  .join("\n")}
PartitionName=site Nodes=ALL Default=YES
${files["slurm.conf"] ?? ""}`;
  const hosts = Object.entries({ ctl: address, ...nodes }).map(([name, ip]) => `${ip} ${name}\n`);
  machineDirectory(directory, { ...files, "slurm.conf": conf }, hosts.join(""));
  const keyFile = join(directory, "munge.key");
  writeFileSync(keyFile, randomBytes(128), { mode: 0o600 });
  const command = (script: string): string[] => inTree("ctl", { root, directory }, script);
  const daemon = command(`munged --force --key-file=${keyFile}
    install -do slurm /var/lib/slurm/slurmctld; slurmctld -D >${directory}/log 2>&1; exit`);
  return { keyFile, daemon, command };
}
