import type { DiscoveredMachineResponse } from "../../state/model/responses/leases.ts";
import { relayPortText } from "../../state/model/machine-identity.ts";
import type { DiscoveredMachine } from "../../state/model/node.ts";
import type { UseCaseDeps } from "./deps.ts";

/** Lists the machines that tried to boot and are not in the inventory. */
export function listDiscovered({ tracker }: Pick<UseCaseDeps, "tracker">): DiscoveredMachineResponse[] {
  return tracker.discovered().map(machineResponse);
}

function machineResponse({ relayPort, ...machine }: DiscoveredMachine): DiscoveredMachineResponse {
  return { ...machine, ...(relayPort === undefined ? {} : { relayPort: relayPortText(relayPort) }) };
}
