import type { ClockStepListener } from "../base/lib/clock.ts";
import type { Core } from "./core.ts";

/** The listeners outside the core. Only a running head has them, and its configuration may omit a DHCP server. */
type Servers = Partial<
  Record<"rateLimiters" | "managementDhcp" | "dhcp" | "dhcp6" | "proxyDhcp", ClockStepListener | undefined>
>;

/**
 * Lists the objects that move their times after a step of the system clock (docs/design/clocks.md).
 * Each passes the step on to the objects that it owns.
 */
export function clockStepListeners(core: Core, servers: Servers = {}): ClockStepListener[] {
  return [
    core.tracker,
    core.nodeChecks,
    core.healthDrains,
    core.addresses,
    core.identities,
    core.registry,
    core.unknownBmcs,
    core.useCases.problems,
    core.useCases.rollouts,
    core.useCases.rack,
    core.useCases.metrics,
    servers.rateLimiters,
    servers.managementDhcp,
    servers.dhcp,
    servers.dhcp6,
    servers.proxyDhcp,
  ].filter((listener) => listener !== undefined);
}
