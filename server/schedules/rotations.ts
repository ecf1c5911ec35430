import { systemClock } from "../lib/clock.ts";
import { messageOf } from "../lib/errors.ts";
import { type Log, withoutRepeatedErrors } from "../lib/log.ts";
import type { Component } from "../system/components.ts";
import type { UseCases } from "../use-cases/use-cases.ts";

const checkMs = 1000;

/** Drives the rotations of secrets. `provision status` shows it while one is running. */
export function rotationComponent({ rotations }: UseCases, log: Log): Component {
  const retryLog = withoutRepeatedErrors(log, systemClock);
  let advancing: Promise<void> | undefined;
  let timer: NodeJS.Timeout | undefined;
  const advance = (): void => {
    advancing ??= rotations
      .advance()
      .catch((error: unknown) => retryLog.error({ error: messageOf(error) }, "cannot continue a rotation"))
      .finally(() => (advancing = undefined));
  };
  return {
    name: "rotation",
    start: async () => void (timer = setInterval(advance, checkMs)),
    stop: async () => {
      clearInterval(timer);
      await advancing;
    },
    isShown: () => rotations.unfinished().length > 0,
    status: () => {
      const unfinished = rotations.unfinished();
      const detail = unfinished
        .map(({ secret, state, step }) => `${secret}: ${state}, step ${step}`)
        .join("; ");
      const hasStalled = unfinished.some(({ state }) => state === "stalled");
      return hasStalled
        ? { state: "degraded", detail: `${detail}; see provision rotate status` }
        : { detail };
    },
  };
}
