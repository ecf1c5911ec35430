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

/** Rate-limits log lines about rejected messages to one per minute for each sender and reason. Suppressed lines are counted. */
export class RefusalLog {
  readonly #seen = new Map<string, { saidAtMs: number; more: number }>();

  /** Returns the line to log, or undefined if it is suppressed. `sender` is a member's name or an address. */
  note(reason: Refusal, sender: string, nowMs: number): string | undefined {
    const key = `${reason} ${sender}`;
    const seen = this.#seen.get(key);
    if (seen !== undefined && nowMs - seen.saidAtMs < quietMs) {
      seen.more += 1;
      return undefined;
    }
    const more =
      seen === undefined || seen.more === 0 ? "" : ` (and ${seen.more} more since the last log entry)`;
    // Source addresses can be spoofed, so the map must have a size limit.
    if (this.#seen.size > 256) this.#seen.clear();
    this.#seen.set(key, { saidAtMs: nowMs, more: 0 });
    return `gossip: rejected a message from ${sender}: ${texts[reason]}${more}`;
  }
}
