import { type FSWatcher, watch } from "node:fs";
import { errnoOf } from "../../base/lib/errors.ts";

/** Reports whether a scan could find anything new. It misses changes on file servers and behind links, so scans must also be periodic. */
export class DirectoryWatch {
  hasChanged = true;
  #watchers = new Map<string, FSWatcher>();

  /** Must be called before a scan reads anything. */
  reset(): void {
    this.hasChanged = false;
  }

  /** Replaces the watched directories with those that a scan has read. */
  follow(directories: Iterable<string>): void {
    const previous = this.#watchers;
    const changed = (): void => void (this.hasChanged = true);
    this.#watchers = new Map();
    // A directory may have been replaced, so each gets a new watcher. The old one is closed afterwards, which leaves no gap.
    for (const directory of new Set(directories)) {
      try {
        this.#watchers.set(directory, watch(directory, { persistent: false }, changed).on("error", changed));
        if (!previous.has(directory)) changed();
      } catch (error) {
        // The kernel limits the number of watches.
        if (errnoOf(error) !== "ENOENT") changed();
      }
    }
    for (const watcher of previous.values()) watcher.close();
  }
}
