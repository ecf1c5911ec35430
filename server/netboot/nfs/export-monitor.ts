import { innermost, parseMountinfo } from "../../../common/mounts.ts";
import { messageOf } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { every, type Loop } from "../../base/os/every.ts";
import { readOrEmpty } from "../../base/os/files.ts";
import type { HeadProblem } from "../../state/problems/open-problem.ts";
import type { NfsBackend } from "./backend.ts";
import type { Probe } from "./probe.ts";

const checkIntervalMs = 15_000;
/** The monitor waits this long for a server that is not running. */
const idleMs = 500;
/** A server whose disks are busy gets this long before its silence counts. */
const patientMs = 30_000;

export type ExportMonitorDeps = {
  backend: Pick<NfsBackend, "repair" | "refusals" | "explain">;
  /** The directories that must be served. */
  paths: readonly string[];
  imageStore: string;
  /** Returns the mount points of root files, which must be served too. */
  roots: () => readonly string[];
  isRunning: () => boolean;
  probe: Probe;
  log: Log;
};

/** Asks the server for each export as a node would, restores what is missing, and reports what remains. */
export class ExportMonitor {
  readonly #deps: ExportMonitorDeps;
  #earlierRoots: readonly string[] = [];
  #failures: HeadProblem[] | undefined;
  #loop: Loop | undefined;

  constructor(deps: ExportMonitorDeps) {
    this.#deps = deps;
  }

  start(): void {
    const { isRunning, log } = this.#deps;
    const pauseMs = (hasChecked = true): number => (hasChecked ? checkIntervalMs : idleMs);
    this.#loop = every(
      { pauseMs, now: true, log, failure: "cannot check the NFS exports" },
      async (signal) => {
        if (!isRunning()) return false;
        await this.check(signal);
        return true;
      },
    );
  }

  async stop(): Promise<void> {
    await this.#loop?.stop();
  }

  get hasChecked(): boolean {
    return this.#failures !== undefined;
  }

  problems(): HeadProblem[] {
    const failures = this.#failures ?? [];
    const outdated = [...(this.#deps.backend.refusals?.() ?? [])]
      .filter(([path]) => !failures.some(({ subject }) => subject === path))
      .map(([path, reason]) => this.#problem(path, `cannot update the export ${path}: ${reason}`));
    return [...failures, ...outdated];
  }

  async check(signal?: AbortSignal): Promise<void> {
    const { backend, paths, roots, probe, log } = this.#deps;
    // A root that has just been mounted may not be exported yet.
    const settled = roots().filter((root) => this.#earlierRoots.includes(root));
    this.#earlierRoots = roots();
    const suspects = await this.#unavailable([...paths, ...settled], signal);
    if (suspects.size === 0) {
      this.#failures = [];
      return;
    }
    // The failure of a whole server has its own report, and its owner repairs it.
    if (signal?.aborted === true || !(await probe.alive({ signal })).ok) return;

    const repairError = await backend.repair().then(() => undefined, messageOf);
    const remaining = await this.#unavailable([...suspects.keys()], signal);
    if (remaining.size > 0 && !(await probe.alive({ signal })).ok) return;
    const failures = [...remaining].map(([path, response]) => this.#failure(path, response, repairError));
    for (const path of suspects.keys())
      if (!remaining.has(path)) log.warn({ path }, "restored an NFS export");
    for (const { text } of failures)
      if (this.#failures?.some((earlier) => earlier.text === text) !== true) log.error({}, text);
    this.#failures = failures;
  }

  /** Returns the server's response for each export that it does not serve. */
  async #unavailable(
    paths: readonly string[],
    signal: AbortSignal | undefined,
  ): Promise<Map<string, string>> {
    const responses = new Map<string, string>();
    for (const path of paths) {
      const result = await this.#deps.probe.serves(path, { signal, timeoutMs: patientMs });
      if (!result.ok) responses.set(path, result.message);
    }
    return responses;
  }

  #failure(path: string, response: string, repairError: string | undefined): HeadProblem {
    const { backend } = this.#deps;
    const explanation = backend.explain(path);
    const reason = explanation?.message ?? backend.refusals?.().get(path) ?? repairError;
    const text = `nodes cannot mount the export ${path} (${response})${reason === undefined ? "" : `: ${reason}`}`;
    return { ...this.#problem(path, text), remedy: explanation?.hint ?? fileSystemHint(path) };
  }

  #problem(path: string, text: string): HeadProblem {
    const holdsRoots = path === this.#deps.imageStore || this.#earlierRoots.includes(path);
    return { kind: holdsRoots ? "root-export" : "exports", subject: path, text };
  }
}

/** NFS needs file handles, which these file systems do not give by default. */
function fileSystemHint(path: string): string | undefined {
  const type = innermost(parseMountinfo(readOrEmpty("/proc/self/mountinfo")), path)?.type ?? "";
  return /^(?:overlay|ramfs|rootfs|fuse|9p|virtiofs|vboxsf|cifs)/.test(type)
    ? `${path} is on ${type}; move it to a file system that NFS can export, such as ext4 or XFS, then restart the head`
    : undefined;
}
