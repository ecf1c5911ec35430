import { monotonicClock } from "../../base/lib/clock.ts";
import { messageOf } from "../../base/lib/errors.ts";
import { type Log, withoutRepeatedErrors } from "../../base/lib/log.ts";
import type { Tracker } from "../../netboot/tracker/tracker.ts";
import type { Component } from "../../state/host/components.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { FastRebootUseCases } from "./fast-reboots.ts";
import type { RolloutUseCases } from "./rollouts.ts";

type Deps = {
  directory: Directory;
  tracker: Tracker;
  useCases: { rollouts: RolloutUseCases; fastReboots: FastRebootUseCases };
};

const checkMs = 1000;

/** Drives the reboots in waves, and watches the nodes that reboot with kexec. */
export function rebootComponent({ directory, tracker, useCases }: Deps, log: Log): Component {
  const { rollouts, fastReboots } = useCases;
  const retryLog = withoutRepeatedErrors(log, monotonicClock);
  const logged = (work: Promise<void>): Promise<void> =>
    work.catch((error: unknown) => retryLog.error({ error: messageOf(error) }, "cannot continue a reboot"));
  let advancing: Promise<void> | undefined;
  let timer: NodeJS.Timeout | undefined;
  let unsubscribe: (() => void) | undefined;
  return {
    name: "reboots",
    start: async () => {
      fastReboots.resume();
      unsubscribe = tracker.subscribe((recorded) => {
        rollouts.observe(recorded);
        const node = recorded.event.kind === "local" ? directory.byId(recorded.nodeId ?? -1) : undefined;
        if (node !== undefined) void logged(fastReboots.bootedLocally(node));
      });
      timer = setInterval(() => {
        advancing ??= logged(rollouts.advance()).finally(() => (advancing = undefined));
        void logged(fastReboots.resetHungNodes());
      }, checkMs);
    },
    stop: async () => {
      clearInterval(timer);
      unsubscribe?.();
      await advancing;
    },
  };
}
