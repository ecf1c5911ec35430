import type { Power } from "../power/create.ts";
import { responderFinder } from "./responder.ts";
import { BmcSetups, type BmcSetupsDeps } from "./setups.ts";
import { BmcUseCases } from "./use-cases.ts";

/** These set up the BMCs, and report their state. */
export type Bmcs = { bmcSetups: BmcSetups; bmc: BmcUseCases };

export function createBmcs(deps: Omit<BmcSetupsDeps, "findResponder"> & Pick<Power, "power">): Bmcs {
  const { config, directory, tracker, bmcAccounts, tasks, power, memberAddresses } = deps;
  const bmcSetups = new BmcSetups({
    config,
    directory,
    tracker,
    bmcAccounts,
    tasks,
    power,
    memberAddresses,
    findResponder: responderFinder(config),
  });
  return { bmcSetups, bmc: new BmcUseCases({ directory, tracker, bmcAccounts, bmcSetups, power }) };
}
