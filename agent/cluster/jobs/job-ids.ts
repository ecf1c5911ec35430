import { orUndefined } from "../../../common/errors.ts";
import { readJson, replaceFile } from "../../lib/files.ts";

/** The counter is saved once for this many jobs, so a restarted agent skips some numbers. */
const numbersPerSave = 100;

/**
 * Issues IDs such as `n001:tqz4k1-17`. The middle part is the number of this boot, which the head has put in the certificate and never
 * gives to the machine again. The counter lasts through a restart of the agent, in a file.
 */
export class JobIds {
  readonly #file: string;
  readonly #boot: number;
  #last: number;
  #saved: number;

  constructor(file: string, boot: number) {
    const kept = readJson(file) as { boot: number; last: number } | undefined;
    this.#file = file;
    this.#boot = boot;
    this.#last = this.#saved = kept?.boot === boot ? kept.last : 0;
    // The file also shows mexec that this machine has an agent, while that is away.
    orUndefined(() => this.#save(this.#last));
  }

  next(node: string): string {
    this.#last += 1;
    // Jobs must still start while the file system is full, so a failure is only tried again with the next ID.
    if (this.#last > this.#saved) orUndefined(() => this.#save(this.#last + numbersPerSave - 1));
    return `${node}:${this.#boot.toString(36)}-${this.#last}`;
  }

  #save(last: number): void {
    replaceFile(this.#file, JSON.stringify({ boot: this.#boot, last }));
    this.#saved = last;
  }
}
