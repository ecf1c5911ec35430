import type { JobLedger } from "../records/ledger.ts";
import type { HeldPlace } from "./held-place.ts";
import { ProcessWatch, type Watched } from "./process-watch.ts";
import { usageOf } from "./processes.ts";
import type { SubmittedJob } from "./submitted-job.ts";

/** Notices the mexec or mpmake that has exited without a report, and frees the slots of jobs at home. */
export class ClientWatch {
  /** The jobs at home are checked more often than the others, because waiting jobs need their slots. */
  readonly atHome = new ProcessWatch();
  readonly #others = new ProcessWatch();
  readonly #watched = new Map<SubmittedJob, Watched & { place: HeldPlace | undefined }>();

  add(job: SubmittedJob, place?: HeldPlace): void {
    this.remove(job);
    const exited = (): void => {
      this.remove(job);
      job.dispatch({ kind: "clientExited" });
    };
    const watched = { process: job.origin.process, exited, place };
    this.#watched.set(job, watched);
    (place === undefined ? this.#others : this.atHome).watch(watched);
  }

  /** Stops watching a job, and frees its slot. */
  remove(job: SubmittedJob): void {
    const watched = this.#watched.get(job);
    if (watched === undefined) return;
    this.#watched.delete(job);
    (watched.place === undefined ? this.#others : this.atHome).unwatch(watched);
    watched.place?.end();
  }

  /** Records what the jobs at home use. mexec reports only its largest process, and not those that a signal has orphaned. */
  measure(ledger: JobLedger, only?: SubmittedJob): void {
    for (const [job, { process, place }] of this.#watched) {
      if (process === undefined || place === undefined || job !== (only ?? job)) continue;
      const { cpuSeconds, memoryBytes } = usageOf(process);
      const { recordId, kind } = job.origin;
      place.usedMiB = memoryBytes / 2 ** 20;
      ledger.use(recordId, { peakMemoryBytes: memoryBytes, ...(kind !== "part" && { cpuSeconds }) });
    }
  }
}
