import type { Log } from "../../base/lib/log.ts";
import { every, type Loop } from "../../base/os/every.ts";
import type { SupervisorStatus } from "../../base/os/supervisor.ts";
import type { HeadProblem } from "../../state/problems/open-problem.ts";
import type { KernelBackend } from "./kernel.ts";
import { recorderProblem } from "./lock-records.ts";
import type { ServiceState } from "./machine-service.ts";
import type { Probe } from "./probe.ts";

const checkIntervalMs = 3000;
/** A busy server may miss a check. */
const missedChecks = 3;
/** The search for the daemons reads every process of the machine, so a good result holds for this many checks. */
const checksPerSearch = 5;

export type ServiceMonitorDeps = {
  backend: Pick<KernelBackend, "threads" | "findForeign" | "holdRequests">;
  hasRecorder: () => boolean;
  service: () => Promise<ServiceState>;
  probe: Pick<Probe, "alive">;
  log: Log;
};

/** Reports the state of a kernel's server that belongs to the machine's nfs-server.service. It takes the place of the supervisor. */
export class ServiceMonitor {
  readonly #deps: ServiceMonitorDeps;
  #state: "starting" | "running" | "failed" = "starting";
  #problem: HeadProblem | undefined;
  #misses = 0;
  #checksUntilSearch = 0;
  #loop: Loop | undefined;

  constructor(deps: ServiceMonitorDeps) {
    this.#deps = deps;
  }

  async start(): Promise<void> {
    const failure = "cannot check the machine's NFS service";
    this.#loop = every({ pauseMs: checkIntervalMs, log: this.#deps.log, failure }, (signal) =>
      this.check(signal),
    );
    // The probe would wait for the head's address, which the other components do not need.
    await this.check(AbortSignal.timeout(checkIntervalMs));
  }

  async stop(): Promise<void> {
    await this.#loop?.stop();
  }

  status(): SupervisorStatus {
    return { state: this.#state, restarts: 0 };
  }

  problem(): HeadProblem | undefined {
    return this.#problem;
  }

  async check(signal?: AbortSignal): Promise<void> {
    const { backend, service, probe } = this.#deps;
    const { threads } = backend;
    if (threads() === 0) {
      const { activity } = await service();
      // The service may have finished its start while systemd answered.
      if (activity === "changing" || threads() > 0) return this.#set("starting");
      return activity === "running"
        ? this.#fail("is active, but its server has stopped", "systemctl restart nfs-server")
        : this.#fail(activity === "failed" ? "has failed" : "is stopped", "systemctl start nfs-server");
    }
    const missing = this.#missingDaemon();
    if (missing === "rpc.mountd") {
      // systemd does not restart it. Without it, the kernel soon rejects the nodes' requests.
      backend.holdRequests();
      return this.#fail("has lost its rpc.mountd", "systemctl restart nfs-server");
    }
    const result = await probe.alive({ signal });
    this.#misses = result.ok ? 0 : this.#misses + 1;
    const unrecorded = missing && {
      ...recorderProblem("nfsdcld is not running"),
      remedy: "systemctl start nfsdcld",
    };
    if (result.ok) return this.#set("running", unrecorded);
    if (this.#misses >= missedChecks)
      this.#fail(
        `does not respond (${result.message})`,
        "check host, port and vers4 under [nfsd] in /etc/nfs.conf, then run systemctl restart nfs-server",
      );
  }

  #missingDaemon(): "rpc.mountd" | "nfsdcld" | undefined {
    const { backend, hasRecorder } = this.#deps;
    this.#checksUntilSearch -= 1;
    if (this.#checksUntilSearch > 0) return undefined;
    if (backend.findForeign?.() === undefined) return "rpc.mountd";
    if (!hasRecorder()) return "nfsdcld";
    this.#checksUntilSearch = checksPerSearch;
    return undefined;
  }

  #fail(event: string, remedy: string): void {
    const text = `nfs-server.service ${event}, so nodes wait for their files`;
    if (text !== this.#problem?.text) this.#deps.log.error({ remedy }, text);
    this.#set("failed", { kind: "nfs-service", subject: "", text, remedy });
  }

  #set(state: "starting" | "running" | "failed", problem?: HeadProblem): void {
    this.#state = state;
    this.#problem = problem;
  }
}
