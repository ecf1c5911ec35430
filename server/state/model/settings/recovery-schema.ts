import { choice, flag, thing, whole } from "./field-types.ts";

export const recoverySettings = thing({
  /** Reboots the node after a kernel panic or a hang. Default: `recovery.reboot` of the head's configuration. */
  reboot: flag.exactOptional(),
  /** The time from a panic to the reboot. */
  panicSeconds: whole(1, 3600, "a number of seconds").exactOptional(),
  /** `auto` uses the hardware's watchdogs, or the kernel's softdog if there is none. */
  watchdog: choice(["auto", "software", "off"]).exactOptional(),
  /** The time from a hang to the reset. */
  watchdogSeconds: whole(30, 3600, "a number of seconds").exactOptional(),

  /** Sends the output of a kernel crash to the head, in plain text. Default: `recovery.netconsole` of the head's configuration. */
  netconsole: flag.exactOptional(),

  /** Lets the head power-cycle the node if it stays silent. Default: `recovery.powerCycle` of the head's configuration. */
  powerCycle: flag.exactOptional(),
  /** How long the node must be silent before a power cycle. */
  silentSeconds: whole(5, 86_400, "a number of seconds").exactOptional(),
  /** Replaces `silentSeconds` after a power cycle, and between the steps of a boot. */
  bootSeconds: whole(5, 86_400, "a number of seconds").exactOptional(),
  /** The number of power cycles after which the head gives up. */
  attempts: whole(1, 20, "a number of attempts").exactOptional(),
  /** The head does nothing while more nodes than this are silent. */
  maxSilent: whole(1, 1000, "a number of nodes").exactOptional(),
  /** If more nodes than this fail in the same moment, they have a common cause. */
  maxTogether: whole(1, 1000, "a number of nodes").exactOptional(),
  /** Drains the node if it keeps crashing. Default: `recovery.drain` of the head's configuration. */
  drain: flag.exactOptional(),
  /** The number of crashes within `crashWindowSeconds` that drains the node. */
  crashes: whole(1, 100, "a number of crashes").exactOptional(),
  crashWindowSeconds: whole(5, 2_592_000, "a number of seconds").exactOptional(),
  /** How long the node must stay up for that drain to end. */
  stableSeconds: whole(5, 2_592_000, "a number of seconds").exactOptional(),
});
