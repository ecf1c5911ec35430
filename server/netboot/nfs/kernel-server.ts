import { rmSync } from "node:fs";
import { availableParallelism } from "node:os";
import type { Log } from "../../base/lib/log.ts";
import { every, type Loop } from "../../base/os/every.ts";
import { daemonsNamed } from "../../base/os/processes.ts";
import type { Supervisor, SupervisorStatus } from "../../base/os/supervisor.ts";
import type { HeadProblem } from "../../state/problems/open-problem.ts";
import type { Run } from "./backend.ts";
import type { NfsClients } from "./clients.ts";
import type { NfsExports } from "./exports.ts";
import type { KernelBackend } from "./kernel.ts";
import { threadsFor } from "./kernel-plan.ts";
import { lockRecorder, recorderProblem } from "./lock-records.ts";
import { type ExportFiles, otherExports } from "./machine-exports.ts";
import { isInService, noService, type ServiceState } from "./machine-service.ts";
import { OpenFiles } from "./open-files.ts";
import type { Probe } from "./probe.ts";
import type { RunningServer } from "./program.ts";
import { ServiceMonitor } from "./service-monitor.ts";
import { writeTuning } from "./service-tuning.ts";

const tuningIntervalMs = 5000;

export type KernelServerDeps = {
  backend: KernelBackend;
  /** Returns the supervisor of the head's own rpc.mountd, whose start also starts the threads. */
  supervised: () => RunningServer;
  exports: NfsExports;
  clients: () => NfsClients;
  /** A pair always owns the server. */
  isMember: boolean;
  service: () => Promise<ServiceState>;
  files: ExportFiles;
  tuningFile: string;
  probe: Probe;
  directory: string;
  searchPath: string;
  run: Run;
  log: Log;
};

/** Runs the kernel's server if the head owns it, and otherwise observes the machine's nfs-server.service. The start decides that. */
export class KernelServer implements RunningServer {
  readonly #deps: KernelServerDeps;
  #own: RunningServer | undefined;
  #recorder: Supervisor | undefined;
  #observer: ServiceMonitor | undefined;
  #openFiles: OpenFiles | undefined;
  #tuning: Loop | undefined;

  constructor(deps: KernelServerDeps) {
    this.#deps = deps;
  }

  get belongsToService(): boolean {
    return this.#observer !== undefined;
  }

  get hasInherited(): boolean {
    return this.#own?.hasInherited === true;
  }

  async start(): Promise<void> {
    const { backend, exports, isMember, service, probe, directory, searchPath, run, log } = this.#deps;
    const state = isMember ? noService : await service();
    const owner = backend.chooseOwner(state);
    log.info({ owner }, "chose the owner of the kernel's NFS server");
    [this.#own, this.#recorder, this.#observer] = [undefined, undefined, undefined];

    const directories = exports.directories.filter((each) => each !== exports.images).map(({ path }) => path);
    this.#openFiles = new OpenFiles({ directories, run, log });
    await this.#openFiles.start();

    if (owner === "service") {
      this.#observer = new ServiceMonitor({
        backend,
        hasRecorder: () => daemonsNamed("nfsdcld").length > 0,
        service,
        probe,
        log,
      });
      await backend.prepare();
      await this.#observer.start();
    } else {
      this.#own = this.#deps.supervised();
      this.#recorder = lockRecorder(directory, searchPath, log);
      // Nodes can boot without the recorder, so its failure appears only in the status.
      await this.#recorder?.apply().catch(() => undefined);
      await this.#own.start();
    }

    // An enabled service becomes the owner at the next reboot, even if the head is now.
    if (!isInService(state)) return rmSync(this.#deps.tuningFile, { force: true });
    const failure = "cannot write the settings of the machine's NFS service";
    this.#tuning = every({ pauseMs: tuningIntervalMs, now: true, log, failure }, () => this.#tune());
  }

  async stop(): Promise<void> {
    await this.#stopLoops();
    if (this.#observer !== undefined) await this.#deps.backend.release();
    await this.#own?.stop();
    await this.#recorder?.stop();
  }

  async leave(): Promise<void> {
    await this.#stopLoops();
    await this.#own?.leave();
    await this.#recorder?.leave();
  }

  /** Removes the head's files from a machine on which it has stopped using this server. */
  forget(): void {
    this.#deps.backend.forget();
    rmSync(this.#deps.tuningFile, { force: true });
  }

  status(): SupervisorStatus {
    return (this.#observer ?? this.#own)?.status() ?? { state: "stopped", restarts: 0 };
  }

  problems(): HeadProblem[] {
    const failure = this.#recorder?.status().message;
    return [this.#observer?.problem() ?? [], failure === undefined ? [] : recorderProblem(failure)].flat();
  }

  async #stopLoops(): Promise<void> {
    await this.#tuning?.stop();
    await this.#observer?.stop();
    await this.#openFiles?.stop();
  }

  #tune(): void {
    const { exports, clients, files, tuningFile } = this.#deps;
    writeTuning(tuningFile, {
      threads: threadsFor(clients(), availableParallelism()),
      leaseSeconds: exports.leaseSeconds,
      hasOtherExports: otherExports(files).length > 0,
    });
  }
}
