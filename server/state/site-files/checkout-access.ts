import { lstatSync } from "node:fs";
import { dirname } from "node:path";

/** `place` is an absolute path in the checkout. */
export type LocalFile = { place: string; mode: number };

/** Each of these circles of readers includes the ones before it. */
const [owner, group, everyone] = [0, 1, 2];

/**
 * Finds the files of a checkout that their owner has made private. A mode alone does not show that, because it depends on the umask.
 * So each file is compared with the most readable one. Add all files before you ask about any.
 */
export class CheckoutAccess {
  readonly #top: string;
  /** The most readers that the mode of a file allows. */
  #byMode = owner;
  /** The most readers that a file has if its directories count too. */
  #inEffect = owner;
  readonly #mostInEffect: number;

  /** `top` is the real path of the checkout. */
  constructor(top: string) {
    this.#top = top;
    // A clone made under the umask 027 keeps others out of all its directories, whatever a later pull writes into them.
    // A top directory that only its owner can enter proves nothing, because mktemp and export --secrets create one under any umask.
    this.#mostInEffect = visitorsOf(top) === group ? group : everyone;
  }

  add(file: LocalFile): void {
    this.#byMode = Math.max(this.#byMode, readersOf(file.mode));
    this.#inEffect = Math.max(this.#inEffect, Math.min(this.#readersInEffect(file), this.#mostInEffect));
  }

  /** Returns true if fewer users can read this file than another one. */
  isStricter(file: LocalFile): boolean {
    return readersOf(file.mode) < this.#byMode || this.#readersInEffect(file) < this.#inEffect;
  }

  isOwnerOnly(file: LocalFile): boolean {
    return this.#readersInEffect(file) === owner;
  }

  /** A user who cannot enter a directory cannot read its files. */
  #readersInEffect({ place, mode }: LocalFile): number {
    let readers = readersOf(mode);
    for (let above = dirname(place); above.length > this.#top.length; above = dirname(above))
      readers = Math.min(readers, visitorsOf(above));
    return readers;
  }
}

function readersOf(mode: number): number {
  if ((mode & 0o004) !== 0) return everyone;
  return (mode & 0o040) === 0 ? owner : group;
}

/** The bit that lets a user enter a directory is two places below the one for reading. */
function visitorsOf(directory: string): number {
  return readersOf(lstatSync(directory).mode << 2);
}
