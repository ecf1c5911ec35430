import { setTimeout as sleep } from "node:timers/promises";
import { AppError } from "../lib/errors.ts";
import type { PowerControl, PowerState } from "../model/power.ts";
import type { PowerRequest } from "../model/requests.ts";

const pollMs = 1000;

export type Switching = Pick<PowerRequest, "action" | "networkBoot" | "dryRun"> & {
  signal: AbortSignal;
  /** Called for each state that the machine has been switched to. */
  onSwitched: (state: "on" | "off") => void;
};

/**
 * Switches a machine and waits until its BMC confirms the state. A cycle is always off, wait, on, because BMCs disagree on
 * what their own cycle does to a machine that is off.
 */
export async function switchPower(
  control: PowerControl,
  { action, networkBoot = false, dryRun = false, signal, onSwitched }: Switching,
): Promise<{ state: PowerState; changed: boolean }> {
  if (networkBoot && control.bootFromNetwork === undefined)
    throw new AppError("invalid", "this driver cannot choose the boot device");
  let state = await control.state();
  const changed = action !== state;
  if (dryRun) return { state, changed };
  const reach = async (wanted: "on" | "off"): Promise<void> => {
    await control.set(wanted);
    const isObservable = state !== "unknown";
    for (state = await control.state(); state !== wanted; state = await control.state()) {
      if (!isObservable) break;
      await sleep(pollMs, undefined, { signal });
    }
    onSwitched(wanted);
  };
  // Before the power is cut, so that a refusal leaves the machine running. IPMI forgets the choice after 60 s.
  if (networkBoot) await control.bootFromNetwork?.();
  if (action !== "on" && state !== "off") {
    await reach("off");
    if (action === "cycle") await sleep(pollMs, undefined, { signal });
  }
  if (action !== "off" && (state !== "on" || action === "cycle")) await reach("on");
  return { state, changed };
}
