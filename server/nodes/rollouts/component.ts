import { monotonicClock } from "../../base/lib/clock.ts";
import { messageOf } from "../../base/lib/errors.ts";
import { type Log, withoutRepeatedErrors } from "../../base/lib/log.ts";
import { every, type Loop } from "../../base/os/every.ts";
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
const failure = "cannot continue a reboot";

/** Drives the reboots in waves, and watches the nodes that reboot with kexec. */
export function rebootComponent({ directory, tracker, useCases }: Deps, log: Log): Component {
  const { rollouts, fastReboots } = useCases;
  const retryLog = withoutRepeatedErrors(log, monotonicClock);
  const logged = (work: Promise<void>): Promise<void> =>
    work.catch((error: unknown) => retryLog.error({ error: messageOf(error) }, failure));
  let loops: Loop[] = [];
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
      const task = { intervalMs: checkMs, log, failure };
      // A slow BMC must delay neither the reset of other nodes nor the stop, so nothing waits for a reset.
      loops = [
        every(task, () => rollouts.advance()),
        every(task, () => void logged(fastReboots.resetHungNodes())),
      ];
    },
    stop: async () => {
      unsubscribe?.();
      await Promise.all(loops.map((loop) => loop.stop()));
    },
  };
}
