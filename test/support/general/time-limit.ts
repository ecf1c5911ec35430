const variable = "PROVISION_TEST_TIME_FACTOR";

/** Node's timers overflow at 24 days, which the longest limit must stay below. */
const largestFactor = 100;

/** Returns the factor for all time limits of the tests. @throws Error if the variable holds no valid number */
export function timeFactor(env: NodeJS.ProcessEnv = process.env): number {
  const factor = Number(env[variable] || 1);
  if (factor >= 1 && factor <= largestFactor) return factor;
  throw new Error(`${variable} must be a number from 1 to ${largestFactor}, found "${env[variable]}"`);
}

/** Returns a time limit, in any unit, multiplied by the factor for slow machines. */
export const scaled = (limit: number): number => Math.ceil(limit * timeFactor());

/** Returns the options that limit the time of a test, a hook or a process. */
export const timeLimit = (seconds: number): { timeout: number } => ({ timeout: scaled(seconds * 1000) });
