import { createHash } from "node:crypto";

/** Returns numbers in [0, 1). */
export type Random = () => number;

const defaultSeed = 1;

/** Seed of every fuzz and property test. Set `PROVISION_TEST_SEED` to an integer to try other inputs. */
export const testSeed = Number(process.env["PROVISION_TEST_SEED"] ?? defaultSeed);
if (!Number.isSafeInteger(testSeed))
  throw new Error(`PROVISION_TEST_SEED must be an integer, found "${process.env["PROVISION_TEST_SEED"]}"`);

/** Returns a reproducible generator (mulberry32). */
export function seededRandom(seed = testSeed): Random {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}

let streams = 0;

/** Gives the next test file in this process the bytes that it gets when it runs alone. */
export function restartSeededBytes(): void {
  streams = 0;
}

/** Returns pseudo-random bytes that differ from call to call and are the same in every run. */
export function seededBytes(length: number): Buffer {
  streams += 1;
  return createHash("shake128", { outputLength: length }).update(`${testSeed} ${streams}`).digest();
}
