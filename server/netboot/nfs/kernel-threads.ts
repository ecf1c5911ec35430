// The threads of the kernel's NFS server, and who owns them.
import { closeSync, existsSync, mkdirSync, openSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { AppError, orUndefined } from "../../base/lib/errors.ts";
import { readOrEmpty } from "../../base/os/files.ts";
import { type Run, runOrThrow } from "./backend.ts";
import { controlDirectory, graceSeconds, type KernelPlan } from "./kernel-plan.ts";
import { isInService, type ServiceState } from "./machine-service.ts";

/** The owner starts and stops the threads, rpc.mountd and nfsdcld. `service` is the machine's nfs-server.service. */
export type ServerOwner = "head" | "service";

export type KernelThreadsDeps = {
  plan: KernelPlan;
  port: number;
  /** The head's directory for NFS. */
  directory: string;
  control: string;
  run: Run;
  service: () => Promise<ServiceState>;
  /** Ends the grace period of new threads at once, because the recorded clients have used another head since. */
  skipsGrace: boolean;
};

/** The record holds this text while the machine's service is the owner. */
const ownedByService = "service";

export class KernelThreads {
  readonly #deps: KernelThreadsDeps;
  readonly #record: string;
  /** The record holds one of these texts while the head is the owner. They begin with the boot's ID, so a reboot ends the ownership. */
  readonly #texts: { boot: string; started: string; stopped: string };

  constructor(deps: KernelThreadsDeps) {
    const boot = readOrEmpty("/proc/sys/kernel/random/boot_id").trim();
    this.#deps = deps;
    this.#record = path.join(deps.directory, "kernel-threads-are-ours");
    this.#texts = {
      boot,
      started: `${boot} ${deps.plan.startThreads.args.join(" ")}`,
      stopped: `${boot} stopped`,
    };
  }

  /** Decides who owns the server until the head stops. */
  chooseOwner(service: ServiceState): ServerOwner {
    if (!isInService(service) || this.#areOurs()) return "head";
    const isIdle = this.count() === 0 && service.activity !== "changing";
    if (isIdle && this.#wereOurs(service)) {
      this.#write(this.#texts.stopped);
      return "head";
    }
    this.#write(ownedByService);
    return "service";
  }

  count(): number {
    return runningThreads(this.#deps.control);
  }

  /** Starts the threads unless they run. @throws AppError */
  async start(): Promise<void> {
    const { plan, control, run, service, skipsGrace } = this.#deps;
    // The service removes all exports after it has stopped the threads. A server without exports rejects the nodes' requests.
    if (this.count() === 0 && (await service()).activity === "changing")
      throw new AppError("conflict", "nfs-server.service is starting or stopping", {
        hint: "wait until it has finished",
      });
    if (this.count() > 0) {
      if (!this.#areOurs()) return this.checkPort();
      if (readOrEmpty(this.#record) === this.#texts.started) return;
      // A previous head with a different configuration was killed. Only new threads pick up the address and port.
      await runOrThrow(run, plan.stopThreads);
    }
    announceMountd(control);
    await runOrThrow(run, plan.startThreads);
    this.#write(this.#texts.started);
    // Newer kernels fail with EBUSY if they have begun no grace period (fs/nfsd/nfs4state.c, nfsd4_force_end_grace).
    if (skipsGrace) orUndefined(() => writeFileSync(path.join(control, "v4_end_grace"), "Y\n"));
  }

  /** Adds threads if the head has started them. */
  async raiseTo(count: number): Promise<void> {
    if (this.#areOurs() && this.count() < count)
      await runOrThrow(this.#deps.run, { file: "rpc.nfsd", args: [String(count)] });
  }

  /** Stops the threads if the head has started them. */
  async stop(): Promise<void> {
    if (!this.#areOurs()) return;
    await this.#deps.run(this.#deps.plan.stopThreads);
    this.#write(this.#texts.stopped);
  }

  /** A server that the head has not started has its own port setting, which may differ from `ports.nfs`. @throws AppError */
  checkPort(): void {
    const { port, control } = this.#deps;
    if (this.count() === 0 || kernelListensOn(port, control)) return;
    throw new AppError("conflict", `the kernel NFS server is already running, but not on port ${port}`, {
      hint: 'set ports.nfs to its port, turn it off ("systemctl disable --now nfs-server"), or set nfs.backend to "ganesha"',
    });
  }

  /** Returns true if a head with this state directory has used the kernel's server. */
  hasRecord(): boolean {
    return existsSync(this.#record);
  }

  forget(): void {
    rmSync(this.#record, { force: true });
  }

  #areOurs(): boolean {
    const text = readOrEmpty(this.#record);
    return text.startsWith(this.#texts.boot) && text !== this.#texts.stopped;
  }

  /** Returns true if a head has started and stopped the last threads of this boot. */
  #wereOurs(service: ServiceState): boolean {
    if (this.hasRecord()) return readOrEmpty(this.#record) === this.#texts.stopped;
    // Without a record, an active service has not stopped its own threads, and the kernel still has the settings of the last ones.
    if (service.activity === "running") return true;
    const setting = (name: string): string => readOrEmpty(path.join(this.#deps.control, name)).trim();
    return (
      setting("nfsv4gracetime") === String(graceSeconds) && setting("versions").split(" ").includes("-3")
    );
  }

  #write(text: string): void {
    mkdirSync(this.#deps.directory, { recursive: true, mode: 0o700 });
    writeFileSync(this.#record, text);
  }
}

/**
 * Makes requests wait for mountd, which starts after the threads. The kernel refuses a request that needs mountd, unless
 * mountd's channel has been open within the last 30 s (net/sunrpc/cache.c, cache_listeners_exist).
 */
export function announceMountd(control: string): void {
  for (const cache of ["auth.unix.ip", "nfsd.export", "nfsd.fh"]) {
    const channel = path.join(control, "../../net/rpc", cache, "channel");
    if (existsSync(channel)) closeSync(openSync(channel, "r+"));
  }
}

export function runningThreads(control = controlDirectory): number {
  const count = Number(readOrEmpty(path.join(control, "threads")).trim());
  return Number.isInteger(count) ? count : 0;
}

/** Returns true if the kernel's NFS server runs on this port, whichever program has started it. */
export function kernelListensOn(port: number, control = controlDirectory): boolean {
  // A line is "tcp 2049" (fs/nfsd/nfsctl.c, write_ports).
  const listeners = readOrEmpty(path.join(control, "portlist"));
  return new RegExp(`^tcp.* ${port}$`, "m").test(listeners);
}
