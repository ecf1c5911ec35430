import { monotonicClock } from "../../base/lib/clock.ts";
import { messageOf } from "../../base/lib/errors.ts";
import { type Log, withoutRepeatedErrors } from "../../base/lib/log.ts";
import type { Component } from "../../state/host/components.ts";
import type { RotationUseCases } from "./rotations.ts";

type Deps = { rotations: RotationUseCases; backups: { create: (kind: "automatic") => Promise<unknown> } };

const checkMs = 1000;

/** Drives the rotations of secrets. `provision status` shows it while one is running. */
export function rotationComponent({ rotations, backups }: Deps, log: Log): Component {
  const retryLog = withoutRepeatedErrors(log, monotonicClock);
  let advancing: Promise<void> | undefined;
  let timer: NodeJS.Timeout | undefined;
  // Otherwise the newest backup would bring the old secret back, and running nodes would refuse its authority.
  const backUp = (): Promise<unknown> =>
    backups
      .create("automatic")
      .catch((error: unknown) => log.error({ error: messageOf(error) }, "cannot back up after a rotation"));
  const advance = (): void => {
    advancing ??= rotations
      .advance()
      .then((hasEnded) => void (hasEnded && backUp()))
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
