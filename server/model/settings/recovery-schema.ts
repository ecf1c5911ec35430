import { flag, thing } from "./field-types.ts";

export const recoverySettings = thing({
  /** Reboots the node after a kernel panic or a hang. Default: `recovery.reboot` of the head's configuration. */
  reboot: flag.exactOptional(),

  /** Lets the head power-cycle the node if it stays silent. Default: `recovery.powerCycle` of the head's configuration. */
  powerCycle: flag.exactOptional(),
  /** Drains the node if it keeps crashing. Default: `recovery.drain` of the head's configuration. */
  drain: flag.exactOptional(),
});
