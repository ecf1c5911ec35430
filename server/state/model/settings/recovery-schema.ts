import { optional } from "../../../base/lib/described.ts";
import { choice, flag, seconds, thing, whole } from "./field-types.ts";

export const recoverySettings = thing({
  reboot: optional(
    flag,
    "Reboots the node after a kernel panic or a hang. Default: `recovery.reboot` of the configuration.",
  ),
  panicSeconds: optional(seconds(1, 3600), "The time from a kernel panic to the reboot. Default: 10."),
  watchdog: optional(
    choice(["auto", "software", "off"]),
    "Which watchdog resets a hung node. `auto` uses the hardware's, or the kernel's softdog if there is none. Default: `auto`.",
  ),
  watchdogSeconds: optional(seconds(30, 3600), "The time from a hang to the watchdog's reset. Default: 60."),

  netconsole: optional(
    flag,
    "Sends the output of a kernel crash to the head, in plain text. Default: `recovery.netconsole` of the configuration.",
  ),

  powerCycle: optional(
    flag,
    "Lets the head power-cycle the node if it stays silent. Default: `recovery.powerCycle` of the configuration.",
  ),
  silentSeconds: optional(
    seconds(5, 86_400),
    "How long the node must be silent before the head power-cycles it. Default: 600.",
  ),
  bootSeconds: optional(
    seconds(5, 86_400),
    "Replaces `silentSeconds` after a power cycle, and between two steps of a boot. It must cover the firmware's self-test. Default: 900.",
  ),
  attempts: optional(
    whole(1, 20, "a number of attempts"),
    "The number of power cycles after which the head gives up. Default: 3.",
  ),
  maxSilent: optional(
    whole(1, 1000, "a number of nodes"),
    "The head does not switch the node while more nodes than this are silent. It also limits how many are cycled at once. Default: 3.",
  ),
  maxTogether: optional(
    whole(1, 1000, "a number of nodes"),
    "If more nodes than this fail within 30 s, the head assumes a failed switch or power supply: it cuts no power and counts no crash. Default: 1.",
  ),
  drain: optional(
    flag,
    "Drains the node if it keeps crashing. Default: `recovery.drain` of the configuration.",
  ),
  crashes: optional(
    whole(1, 100, "a number of crashes"),
    "The number of crashes within `crashWindowSeconds` that drains the node. Default: 3.",
  ),
  crashWindowSeconds: optional(
    seconds(5, 2_592_000),
    "The time in which crashes are counted together. Default: 3600.",
  ),
  stableSeconds: optional(
    seconds(5, 2_592_000),
    "How long a node that is drained for its crashes must stay up to take work again. Default: 3600.",
  ),
});
