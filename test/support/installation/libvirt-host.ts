import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { execa, type ResultPromise } from "execa";

export type HostCommand = { cwd?: string; env?: Readonly<Record<string, string>> };

/** A machine for Vagrant and libvirt: namespaces without any network outside them. Needs root. */
export type LibvirtHost = {
  /** For the test's files. Removed by `dispose`. */
  directory: string;
  /** Runs a command in the namespaces. The result has both outputs in `all`, and is not rejected on failure. */
  run: (argv: readonly string[], options?: HostCommand) => ResultPromise<{ all: true; reject: false }>;
  /** Ends every process in the namespaces. */
  dispose: () => Promise<void>;
};

export async function createLibvirtHost({ daemon }: { daemon: boolean }): Promise<LibvirtHost> {
  // /tmp may be in memory, and the disks take gigabytes.
  const directory = mkdtempSync("/var/tmp/provision-libvirt-");
  const holder = execa("unshare", [
    ..."--net --mount --pid --fork --kill-child --mount-proc".split(" "),
    join(import.meta.dirname, "../libvirt-host.sh"),
    directory,
    daemon ? "with-daemon" : "without-daemon",
  ]);
  const dispose = async (): Promise<void> => {
    holder.stdin.end();
    await holder.catch(() => undefined);
    rmSync(directory, { recursive: true, force: true });
  };
  try {
    await Promise.race([once(holder.stdout, "data"), holder]);
  } catch (error) {
    await dispose();
    throw error;
  }
  const namespaces = `/proc/${holder.pid}/ns`;
  const enter = [
    `--net=${namespaces}/net`,
    `--mount=${namespaces}/mnt`,
    `--pid=${namespaces}/pid_for_children`,
  ];
  const environment = {
    PATH: process.env["PATH"],
    HOME: directory,
    LC_ALL: "C.UTF-8",
    LIBVIRT_DEFAULT_URI: "qemu:///system",
    VAGRANT_CHECKPOINT_DISABLE: "1",
    VAGRANT_HOME: join(directory, "vagrant-home"),
  };
  return {
    directory,
    dispose,
    run: (argv, { cwd = directory, env = {} } = {}) =>
      execa("nsenter", [...enter, "env", `--chdir=${cwd}`, ...argv], {
        all: true,
        reject: false,
        extendEnv: false,
        env: { ...environment, ...env },
        input: "",
      }),
  };
}
