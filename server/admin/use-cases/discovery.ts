import type { DiscoveredMachineResponse } from "../../state/model/responses/leases.ts";
import { relayPortText } from "../../state/model/machine-identity.ts";
import type { DiscoveredMachine } from "../../state/model/node.ts";
import type { UseCaseDeps } from "./deps.ts";

type Deps = Pick<UseCaseDeps, "tracker">;

/** Lists the machines that tried to boot and are not in the inventory. */
export class DiscoveryUseCases {
  readonly #deps: Deps;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  list(): DiscoveredMachineResponse[] {
    return this.#deps.tracker.discovered().map(machineResponse);
  }
}

function machineResponse({ relayPort, ...machine }: DiscoveredMachine): DiscoveredMachineResponse {
  return { ...machine, ...(relayPort === undefined ? {} : { relayPort: relayPortText(relayPort) }) };
}
