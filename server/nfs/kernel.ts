import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { AppError } from "../lib/errors.ts";
import type { NfsBackend, Run } from "./backend.ts";
import type { NfsExports } from "./exports.ts";
import { controlDirectory, kernelPlan } from "./kernel-plan.ts";
import type { Command } from "./process-table.ts";

/**
 * `exportfs -r` and a restart of the system's NFS service drop every export that is not listed in a file. Without this
 * file, running nodes would lose their root file systems.
 */
export const exportsFile = "/etc/exports.d/provision.exports";

/**
 * The kernel's NFS server. There is one in a machine, and somebody else may use it too: when its threads run already
 * and not because of us, our exports are added to it and nothing else is touched, neither now nor at the end.
 */
export function kernelBackend(options: {
  exports: NfsExports;
  directory: string;
  run: Run;
  /** nfsd's control files; elsewhere in tests. */
  control?: string;
  exportsFile: string;
}): NfsBackend {
  const { exports, directory, run, exportsFile: listed } = options;
  const plan = kernelPlan(exports);
  const control = options.control ?? controlDirectory;
  const marker = path.join(directory, "kernel-threads-are-ours");
  const mark = `${bootId()} ${plan.startThreads.args.join(" ")}`;
  const must = (command: Command): Promise<void> => runOrThrow(run, command);
  const publish = async (): Promise<void> => {
    mkdirSync(path.dirname(listed), { recursive: true });
    writeFileSync(listed, plan.exportsFile);
    for (const command of plan.publish) await must(command);
  };
  const startThreads = async (): Promise<void> => {
    if (runningThreads(control) > 0) {
      if (!isOurs(marker)) {
        checkForeignPort(control, exports.port);
        return;
      }
      if (readOrEmpty(marker) === mark) return;
      // A previous head with a different configuration was killed. Only new threads pick up the address and port.
      await must(plan.stopThreads);
    }
    await must(plan.startThreads);
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    writeFileSync(marker, mark);
  };
  return {
    name: "kernel",
    command: plan.mountd,
    digest: createHash("sha256").update(JSON.stringify(plan)).digest("hex"),
    logFile: path.join(directory, "mountd.log"),
    prepare: async () => {
      if (!existsSync(path.join(control, "threads"))) {
        await must(plan.loadModule);
        // Loading the module mounts it where systemd has a unit for that.
        if (!existsSync(path.join(control, "threads"))) await must(plan.mountControl);
      }
      await publish();
      await startThreads();
    },
    repair: async () => {
      await publish();
      await startThreads();
    },
    release: async () => {
      rmSync(listed, { force: true });
      for (const command of plan.withdraw) await run(command);
      if (isOurs(marker)) await run(plan.stopThreads);
      rmSync(marker, { force: true });
    },
  };
}

async function runOrThrow(run: Run, command: Command): Promise<void> {
  const { exitCode, output } = await run(command);
  if (exitCode === 0) return;
  const line = [command.file, ...command.args].join(" ");
  const detail = output.trim() === "" ? `exit status ${exitCode}` : output.trim();
  throw new AppError("environment", `"${line}" failed: ${detail}`, {
    hint: 'set nfs.backend to "ganesha" to use NFS-Ganesha instead of the kernel NFS server',
  });
}

function runningThreads(control: string): number {
  const count = Number(readOrEmpty(path.join(control, "threads")).trim());
  return Number.isInteger(count) ? count : 0;
}

/** Whether the kernel's NFS server runs already, for us or for somebody else, and has this port. */
export function kernelListensOn(port: number, control = controlDirectory): boolean {
  // A line is "tcp 2049" (fs/nfsd/nfsctl.c, write_ports).
  const listeners = readOrEmpty(path.join(control, "portlist"));
  return new RegExp(`^tcp.* ${port}$`, "m").test(listeners);
}

/** A server that was already running has its own port setting, which may differ from `ports.nfs`. */
function checkForeignPort(control: string, port: number): void {
  if (kernelListensOn(port, control)) return;
  throw new AppError("conflict", `the kernel NFS server is already running, but not on port ${port}`, {
    hint: 'set ports.nfs to its port, stop it ("systemctl stop nfs-server"), or set nfs.backend to "ganesha"',
  });
}

/** The marker of an earlier boot says nothing of the threads of this one. */
function isOurs(marker: string): boolean {
  return readOrEmpty(marker).startsWith(bootId());
}

function bootId(): string {
  return readOrEmpty("/proc/sys/kernel/random/boot_id").trim();
}

function readOrEmpty(file: string): string {
  try {
    return readFileSync(file, "utf8");
  } catch {
    return "";
  }
}
