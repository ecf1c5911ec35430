import { dirname, join } from "node:path";
import packageFile from "../package.json" with { type: "json" };

// Locations of the files that are installed with Provision. No other module derives a path from its own location.

const root = dirname(import.meta.dirname);

/** Provision's version, from package.json. */
export const provisionVersion: string = packageFile.version;

/** The pinned Node that scripts/setup installs. Child processes run on it, and it is copied into node images. */
export const pinnedNode: string = join(root, ".node/bin/node");

/** The `provision` command. */
export const provisionCommand: string = join(root, "scripts/provision");

/** Directory with one subdirectory for each image definition. */
export const imageDefinitions: string = join(root, "images");

/** Script that runs a command inside an image's root file system. */
export const insideImageScript: string = join(imageDefinitions, "inside.sh");

/** C sources of mexec, mps, mkill, mpmake and mexecd. */
export const nativeSources: string = join(root, "agent/native");

/** Entry points of the agent's programs, by the name of their bundle. */
export const agentEntryPoints = {
  agent: join(root, "agent/main.ts"),
  storage: join(root, "agent/storage/main.ts"),
  mon: join(root, "agent/mon/main.ts"),
  head: join(root, "agent/head-main.ts"),
} as const;

/** Entry points of the server's worker threads and helper processes. */
export const workerEntryPoints = {
  clusterFileReader: join(root, "server/inventory/file/read-thread.ts"),
  labWatchdog: join(root, "server/lab/watchdog.ts"),
  simulatedClients: join(root, "server/simulate/walker.ts"),
} as const;

/** Returns the directory of a set of templates, such as `ipxe` or `node`. */
export function templateDirectory(name: string): string {
  return join(root, "templates", name);
}

/** The Vagrantfile, its support files, example cluster files and the definition of the head's box. */
export const vagrantDirectory: string = join(root, "vagrant");
