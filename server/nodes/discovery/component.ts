import type { Log } from "../../base/lib/log.ts";
import { every, type Loop } from "../../base/os/every.ts";
import type { Component } from "../../state/host/components.ts";
import type { Discovery } from "./create.ts";
import type { DiscoveryUseCases } from "./use-cases.ts";
import { reportOf } from "../../state/problems/component-report.ts";

/** Machines that report within this time become one change in the history. */
const learnEveryMs = 1000;

/** Learns MAC addresses by serial number, and looks for unknown machines on the switches. It is shown only if a switch cannot be read. */
export function discoveryComponent(
  { switches }: Pick<Discovery, "switches">,
  useCases: DiscoveryUseCases,
  log: Log,
): Component {
  let loops: Loop[] = [];
  return {
    name: "discovery",
    start: async () => {
      const learning = {
        intervalMs: learnEveryMs,
        log,
        failure: "cannot store the MAC addresses of new machines",
      };
      const locating = { intervalMs: 5000, log, failure: "cannot look for unknown machines on the switches" };
      const learn = async (signal: AbortSignal): Promise<void> => {
        for (const warning of await useCases.learn(signal)) log.warn({}, warning);
      };
      loops = [every(learning, learn)];
      if (switches.isConfigured) loops.push(every(locating, (signal) => useCases.locate(signal)));
    },
    stop: async () => void (await Promise.all(loops.map((loop) => loop.stop()))),
    isUnchecked: ({ subject }) => switches.isUnread(subject),
    isShown: () => switches.problems().length > 0,
    status: () => reportOf("reads the switches", switches.problems()),
  };
}
