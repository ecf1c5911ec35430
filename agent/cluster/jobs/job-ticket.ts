import type { Ticket } from "../placement/request.ts";

/** A job's position in the queues of placement, which it keeps if it is placed again. */
export class JobTicket implements Ticket {
  readonly #need = Promise.withResolvers<void>();
  readonly needed = this.#need.promise;
  isNeeded = false;
  order?: number;
  submittedAtMs?: number;
  blocked?: NonNullable<Ticket["blocked"]>;

  /** Lets the job start without a free slot. */
  markNeeded(): void {
    this.isNeeded = true;
    this.#need.resolve();
  }
}
