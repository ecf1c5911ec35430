import { existsSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

// Locations of the files that are installed with Provision. No other module derives a path from its own location.

/** The top of the checkout or the package. This module runs from `server/` or, bundled, from `bundle/` below it. */
export const installationRoot: string = dirname(import.meta.dirname);

const root = installationRoot;
const isBundled = import.meta.filename.endsWith(".js");

/** How this copy of Provision was installed. `deb` also stands for the rpm and the OCI image, which have the same files and no sources. */
export const installation: "checkout" | "npm" | "deb" = existsSync(join(root, "server"))
  ? basename(dirname(root)) === "node_modules"
    ? "npm"
    : "checkout"
  : "deb";

/** Provision's version, from package.json. */
export const provisionVersion: string = (
  JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { version: string }
).version;

/** The index of the manual. The system packages install it below /usr/share, and the program in /usr/lib/provision. */
export const manualIndex: string = join(
  root,
  installation === "deb" ? "../../share/doc/provision" : ".",
  "docs/README.md",
);

/** The default path of the head's configuration. */
export const defaultConfigFile = "/etc/provision/provision.yaml";

export const defaultStore = "/var/lib/provision/images";

const ownNode = join(root, ".node/bin/node");

/** The pinned Node. Child processes run on it, and it is copied into node images. With npm, it is a dependency that runs this process. */
export const pinnedNode: string = existsSync(ownNode) ? ownNode : process.execPath;

/** Directory of the commands: provision, mon, mexec, mps, mkill, mpmake and mpcc. */
export const commandDirectory: string = join(root, "scripts");

/** The `provision` command. */
export const provisionCommand: string = join(commandDirectory, "provision");

/** Script that installs system packages without starting their services. */
export const packageInstallScript: string = join(root, "scripts/install-packages");

/** Table of the system packages and files that Provision uses, for each distribution. */
export const requirementsFile: string = join(root, "packaging/requirements.txt");

/** The directory of the systemd units, as the Debian package has them. */
export const unitDirectory: string = join(root, "packaging");

/** Directory with one subdirectory for each image definition. */
export const imageDefinitions: string = join(root, "images");

/** The initrd's sources and the files that all images with systemd share. */
export const commonImageFiles: string = join(imageDefinitions, "common");

/** Script that runs a command inside an image's root file system. */
export const insideImageScript: string = join(imageDefinitions, "inside.sh");

/** Script that runs a command with emulation of another architecture. */
export const emulationScript: string = join(imageDefinitions, "emulate.pl");

/** Script that installs packages, files and kernel modules inside a copy of an image. */
export const editImageScript: string = join(imageDefinitions, "edit.sh");

/** Returns the script with that script's functions for one package manager. */
export function packageManagerScript(manager: string): string {
  return join(imageDefinitions, "packages", `${manager}.sh`);
}

/** Script that points the APT sources of a tree at mirrors, and back. */
export const aptMirrorsScript: string = join(imageDefinitions, "packages/apt-mirrors.pl");

/** C sources of mexec, mps, mkill, mpmake, mpcc and mexecd. */
export const nativeSources: string = join(root, "agent/native");

/** Returns those sources, compiled, if the Debian package has them. `subdirectory` is empty, or names another architecture. */
export function prebuiltNativeProgram(subdirectory: string): string | undefined {
  const file = join(root, "bundle/native", subdirectory, "bin/mexec");
  return installation === "deb" && existsSync(file) ? file : undefined;
}

/** The library that signs NFS-Ganesha's file handles, compiled. Only the Debian package has this file. */
export const prebuiltHandleSigner: string | undefined =
  installation === "deb" ? join(root, "bundle/native/sign-handles.so") : undefined;

/** Entry points of the agent's programs, by the name of their bundle. */
export const agentEntryPoints = {
  agent: join(root, "agent/main.ts"),
  storage: join(root, "agent/node/storage/main.ts"),
  mon: join(root, "agent/cluster/mon/main.ts"),
  migration: join(root, "agent/cluster/migration/main.ts"),
  hardware: join(root, "agent/node/hardware/main.ts"),
  head: join(root, "agent/head-main.ts"),
} as const;

/** Returns the file of an agent program that was bundled in advance, or undefined when running from the sources. */
export function prebuiltAgentProgram(name: keyof typeof agentEntryPoints): string | undefined {
  return isBundled ? join(root, "bundle/agent", `${name}.mjs`) : undefined;
}

/** Returns the name, without extension, that the entry point `source` has in the bundle. `source` is relative to the root. */
export function bundleName(source: string): string {
  return source.replace(/\.ts$/, "").replaceAll("/", "-");
}

/** Returns the file that runs the entry point `source`, which is relative to the root. */
export function entryPoint(source: string): string {
  return isBundled ? join(root, "bundle", `${bundleName(source)}.js`) : join(root, source);
}

/** Entry points of the server's worker threads and helper processes. The packages bundle each of them. */
export const workerEntryPoints = {
  accountQuery: entryPoint("server/nodes/accounts/library-query.ts"),
  clusterFileReader: entryPoint("server/state/inventory/file/read-thread.ts"),
  databaseChecksums: entryPoint("server/state/store/checksums-thread.ts"),
  databaseIntegrity: entryPoint("server/state/store/backups/integrity-thread.ts"),
} as const;

/** The main process of a unit that only holds a control group or a port. */
export const holderScript = join(root, "templates", "holder", "hold.sh");

/** Returns the directory of a set of templates, such as `ipxe` or `node`. */
export function templateDirectory(name: string): string {
  return join(root, "templates", name);
}

/** Returns the htmx library that the dashboard serves. The bundle has a copy of it. */
export function htmxScript(): string {
  return isBundled
    ? join(root, "bundle/htmx.min.js")
    : fileURLToPath(import.meta.resolve("htmx.org/dist/htmx.min.js"));
}

/** The Vagrantfile, its support files, example cluster files and the definition of the head's box. */
export const vagrantDirectory: string = join(root, "vagrant");

/** Script that builds the Debian package. It works only in a checkout. */
export const packageScript: string = join(commandDirectory, "package");
