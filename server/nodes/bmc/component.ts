import type { Log } from "../../base/lib/log.ts";
import { every, type Loop } from "../../base/os/every.ts";
import type { Component } from "../../state/host/components.ts";
import type { BmcSetups } from "./setups.ts";

const checkMs = 2000;

/** Drives the setup of BMCs. `provision status` shows it if a node has `bmc.configure`. */
export function bmcSetupComponent(setups: BmcSetups, log: Log): Component {
  let loop: Loop | undefined;
  return {
    name: "bmc-setup",
    start: async () => {
      loop = every({ intervalMs: checkMs, log, failure: "cannot set up BMCs" }, (signal) =>
        setups.advance(signal),
      );
    },
    stop: async () => {
      await loop?.stop();
      await setups.settled();
    },
    isShown: () => setups.isInUse,
    status: () => {
      const { failed = [], ...others } = Object.groupBy(setups.all(), ({ state }) => state);
      const counts = Object.entries(others).map(([state, { length }]) => `${length} ${state}`);
      if (failed.length === 0) return { detail: counts.join(", ") };
      const detail = `${[...counts, `${failed.length} failed`].join(", ")}; see provision bmc status all`;
      return { state: "degraded", detail };
    },
  };
}
