import { readFileSync, statSync } from "node:fs";
import { readText } from "../lib/files.ts";
import type { HeldPlace } from "./host.ts";

/** Returns the start time of a process in ticks since boot (proc(5)), which distinguishes it from others with its PID. */
function startOf(pid: number): string | undefined {
  const text = readText(`/proc/${pid}/stat`);
  // The command name before these fields can contain spaces and parentheses.
  return text?.slice(text.lastIndexOf(")") + 2).split(" ")[19];
}

/** What a process and all that it has started have taken, in KiB, without files (proc(5), status). */
function memoryOf(pid: number): number {
  try {
    const own = /^RssAnon:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1];
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").match(/\d+/g) ?? [];
    return children.reduce((sum, child) => sum + memoryOf(Number(child)), Number(own ?? 0));
  } catch {
    return 0; // it has ended
  }
}

/** How often processes that are not our children are looked at. */
const watchMs = 250;

/** Jobs that somebody else has started: what they have taken, and when they have ended. */
export class ProcessWatch {
  readonly #watched = new Map<number, { start: string; place: HeldPlace }>();
  #timer: NodeJS.Timeout | undefined;

  /** The place ends within a quarter of a second after the process; at once where there is none. */
  watch(pid: number, place: HeldPlace): void {
    const start = startOf(pid);
    if (start === undefined) {
      place.end();
      return;
    }
    // The same process again: mexec that was placed twice.
    this.#watched.get(pid)?.place.end();
    this.#watched.set(pid, { start, place });
    this.#timer ??= setInterval(() => this.#look(), watchMs).unref();
  }

  /** Notes what each has taken by now. */
  measure(): void {
    for (const [pid, { place }] of this.#watched) place.usedMiB = memoryOf(pid) / 1024;
  }

  #look(): void {
    for (const [pid, { start, place }] of this.#watched) {
      if (startOf(pid) === start) continue;
      this.#watched.delete(pid);
      place.end();
    }
    if (this.#watched.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}

/** Names of users, by /etc/passwd as it is now. */
export class UserNames {
  readonly #file: string;
  #changedAtMs = -1;
  #names = new Map<number, string>();

  constructor(file = "/etc/passwd") {
    this.#file = file;
  }

  /** The number, where there is no name. */
  name(uid: number): string {
    try {
      const { mtimeMs } = statSync(this.#file);
      if (mtimeMs !== this.#changedAtMs) this.#read();
      this.#changedAtMs = mtimeMs;
    } catch {
      // the names that we had are as good
    }
    return this.#names.get(uid) ?? String(uid);
  }

  #read(): void {
    const lines = readFileSync(this.#file, "utf8").split("\n");
    this.#names = new Map(
      lines.flatMap((line) => {
        const [name = "", , uid = ""] = line.split(":");
        return /^\d+$/.test(uid) ? [[Number(uid), name] as const] : [];
      }),
    );
  }
}
