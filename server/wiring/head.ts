import process from "node:process";
import { watchClock } from "../base/lib/clock.ts";
import { messageOf, toErrorDetail } from "../base/lib/errors.ts";
import type { Log } from "../base/lib/log.ts";
import { otherHead } from "../standby/membership.ts";
import type { Config } from "../state/config/config.ts";
import { checkMachine } from "../state/config/machine.ts";
import { Components, type Lifecycle } from "../state/host/components.ts";
import { InterfaceMonitor } from "../state/host/interface-monitor.ts";
import { summarizeErrors } from "../state/model/inventory-errors.ts";
import { clockStepListeners } from "./clock-steps.ts";
import { type Core, openCore } from "./core.ts";
import type { HeadOptions } from "./head-options.ts";
import { createRunningHead } from "./running-head.ts";
import { createServers } from "./servers.ts";
import { startOrder } from "./start-order.ts";

/** Maximum number of invalid inventory values that are logged at the start. */
const maxLoggedErrors = 20;

/** Opens the database and builds the head. No server listens until `start` is called. */
export async function createHead(config: Config, options: HeadOptions): Promise<Lifecycle> {
  const { log, workMonitor, searchPath, restart, active, pair } = options;

  const link = new InterfaceMonitor(config, log);
  // A head that may wait for its interface does so later, in the component `interface`. Any other head must fail now.
  const mayWaitForInterface = options.interfaceTimeoutMs !== 0;
  if (!mayWaitForInterface) checkMachine(config, link.network);

  // The core reads the time while it loads, so the watch for clock steps starts first.
  const clockWatch = watchClock();
  try {
    const core = await openCore(config, {
      purpose: "serve",
      log,
      workMonitor,
      searchPath,
      restart,
      active,
      pair,
    });
    const membership = pair?.membership();
    const other = membership && otherHead(membership);
    await core.exportHolders.start(
      config,
      membership?.self.id,
      other?.name === active?.predecessor ? other?.id : undefined,
    );
    const servers = createServers(core, link, options);
    const components = new Components(startOrder(core, servers, link, options), log);

    // The use cases were created before the servers, and read their state through this object.
    const running = createRunningHead({ config, servers, components, link, log });
    core.setRunning(running);
    clockWatch.notify(clockStepListeners(core, servers, running));

    return {
      start: async () => {
        // If a component fails to start, `start` stops the others and calls `core.close`.
        await components.start(core.close);
        void logInvalidInventory(core.useCases, log);
        logServing(config, log);
      },
      stop: async () => {
        clockWatch.stop();
        await components.stop();
        await core.close();
      },
    };
  } catch (error) {
    clockWatch.stop();
    throw error;
  }
}

function logServing({ file, interface: device, address, dhcp }: Config, log: Log): void {
  log.info(
    { config: file, interface: device, address, dhcp: dhcp.mode, pid: process.pid },
    "the head serves",
  );
}

/** Logs inventory values that the current configuration has made invalid. The head serves regardless. */
async function logInvalidInventory(useCases: Core["useCases"], log: Log): Promise<void> {
  try {
    const errors = summarizeErrors(await useCases.cluster.check());
    for (const { place, message } of errors.slice(0, maxLoggedErrors).map(toErrorDetail)) {
      log.warn({ place, message }, "an inventory value is invalid under the current configuration");
    }
    if (errors.length > maxLoggedErrors)
      log.warn(
        { faults: errors.length },
        "more inventory values are invalid; run provision doctor to list them",
      );
  } catch (error) {
    log.error({ error: messageOf(error) }, "cannot validate the inventory");
  }
}
