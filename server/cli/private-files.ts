import { lstatSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { orUndefined } from "../base/lib/errors.ts";

/** The permissions of the group and of others to read. */
const readBits = [0o040, 0o004];

/** Finds the files of a checkout that their owner has made private. A mode alone does not show that, because it depends on the umask. */
export class PrivateFiles {
  readonly #top: string;
  /** The permissions that the cluster file or another YAML file beside it grants. */
  readonly #siteBits: readonly number[];
  readonly #usualBits = new Map<string, readonly number[]>();

  /** `top` is the real path of the cluster file's directory. */
  constructor(top: string) {
    this.#top = top;
    const modes = modesIn(top, /\.ya?ml$/);
    this.#siteBits = readBits.filter((bit) => modes.some((mode) => (mode & bit) !== 0));
  }

  /** Returns true if fewer users can read a file than the cluster file, or than half of the files in its directory. */
  has(file: string, mode: number): boolean {
    const usual = this.#usualBits.getOrInsertComputed(dirname(file), (directory) => {
      const modes = modesIn(directory, /./);
      return readBits.filter(
        (bit) => modes.filter((each) => (each & bit) !== 0).length * 2 >= Math.max(1, modes.length),
      );
    });
    let reachable = mode;
    // A user who cannot enter a directory cannot read its files.
    for (let above = dirname(file); above.length > this.#top.length; above = dirname(above))
      reachable &= lstatSync(above).mode << 2;
    return usual.some((bit) => (mode & bit) === 0) || this.#siteBits.some((bit) => (reachable & bit) === 0);
  }
}

/** Programs are left out, because `chmod 755` ignores the umask. */
function modesIn(directory: string, names: RegExp): number[] {
  return (orUndefined(() => readdirSync(directory)) ?? []).flatMap((name) => {
    const stats = names.test(name) ? orUndefined(() => lstatSync(join(directory, name))) : undefined;
    return stats?.isFile() === true && (stats.mode & 0o100) === 0 ? stats.mode : [];
  });
}
