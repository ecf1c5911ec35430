import type { Refusal } from "./gossip.ts";
import { decodeTexts } from "./message.ts";

const texts: Readonly<Record<Refusal, string>> = {
  ...decodeTexts,
  misdirected: "addressed to another cluster member",
  "unknown sender": "the sender is not a cluster member",
  replayed: "replayed or out of order",
  "earlier life": "addressed to this agent before it restarted",
};

const quietMs = 60_000;

/** Refused messages, for the journal: one line for each sender and reason, then how many more there were, at most once a minute. */
export class RefusalLog {
  readonly #seen = new Map<string, { saidAtMs: number; more: number }>();

  /** `sender`: a member's name, or an address. Undefined: said already. */
  note(reason: Refusal, sender: string, nowMs: number): string | undefined {
    const key = `${reason} ${sender}`;
    const seen = this.#seen.get(key);
    if (seen !== undefined && nowMs - seen.saidAtMs < quietMs) {
      seen.more += 1;
      return undefined;
    }
    const more =
      seen === undefined || seen.more === 0 ? "" : ` (and ${seen.more} more since the last log entry)`;
    // Addresses may be made up: what is kept of them is bounded.
    if (this.#seen.size > 256) this.#seen.clear();
    this.#seen.set(key, { saidAtMs: nowMs, more: 0 });
    return `gossip: rejected a message from ${sender}: ${texts[reason]}${more}`;
  }
}
