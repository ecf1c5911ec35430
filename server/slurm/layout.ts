import { dirname, join } from "node:path";
import type { Config } from "../config/config.ts";

/** Slurm's files on the head. */
export type SlurmLayout = {
  /** The administrator's additions to slurm.conf. */
  siteConf: string;
  /** The administrator's further files for /etc/slurm. */
  siteDirectory: string;
  /** Private and persistent. */
  state: string;
  /** The controller's queue, below `state`. */
  queue: string;
  /** The controller's /etc, below `state`. */
  etc: string;
  /** The configuration with which the controller last responded, below `state`. */
  lastGood: string;
  /** The copy of `siteConf` that release 0.2.0 keeps instead of `lastGood`. */
  formerSiteConf: string;
  /** Readable by all users, and recreated at each start. */
  runtime: string;
  /** Directory of munged's socket, below `runtime`. */
  sockets: string;
  /** Shell script that runs a Slurm command, below `runtime`. */
  client: string;
};

export function slurmLayout({
  file,
  stateDirectory,
  socket,
}: Pick<Config, "file" | "stateDirectory" | "socket">): SlurmLayout {
  const state = join(stateDirectory, "slurm");
  const runtime = join(dirname(socket), "slurm");
  return {
    siteConf: join(dirname(file), "slurm.conf"),
    siteDirectory: join(dirname(file), "slurm.d"),
    state,
    queue: join(state, "queue"),
    etc: join(state, "etc"),
    lastGood: join(state, "last-good.json"),
    formerSiteConf: join(state, "site.conf"),
    runtime,
    sockets: join(runtime, "munge"),
    client: join(runtime, "client"),
  };
}
