import { formatBytes } from "../../common/sizes.ts";
import type { BootAccess } from "../boot/access.ts";
import { equal } from "../boot/boot-number.ts";
import type { Credentials } from "../boot/credentials.ts";
import type { Log } from "../lib/log.ts";
import { JournalReceiver } from "../logs/receiver.ts";
import type { Component } from "../system/components.ts";
import { optionalComponent } from "../system/optional-component.ts";
import type { UseCaseDeps } from "../use-cases/deps.ts";

type Deps = Pick<UseCaseDeps, "config" | "directory" | "journals"> & {
  credentials: Credentials;
  access: BootAccess;
};

/** The component that receives the nodes' journals. */
export function logsComponent(
  { config, directory, journals, credentials, access }: Deps,
  log: Log,
): Component {
  const { interface: device, address, ports } = config;
  const receiver = new JournalReceiver({
    listener: { device, address, port: ports.logs },
    store: journals,
    authenticate: (nodeId, token, client) => {
      const node = directory.byId(nodeId);
      if (node === undefined || !equal(token, credentials.logToken(node))) return undefined;
      return access.isNode(node, { address: client }) ? node : undefined;
    },
    exists: ({ id, machineId }) => directory.byId(id)?.machineId === machineId,
    log,
  });
  const status: Component["status"] = () => {
    const { writeError, connectedNodes } = receiver;
    const counters = receiver.counters();
    if (writeError !== undefined)
      return { state: "degraded", detail: `cannot write to ${journals.directory}: ${writeError}`, counters };
    const senders = `${connectedNodes} node${connectedNodes === 1 ? "" : "s"} connected`;
    const space = `up to ${formatBytes(journals.bytesPerNode)} each`;
    return { detail: `${address}:${ports.logs} on ${device}; ${senders}, ${space}`, counters };
  };
  const start = async (): Promise<void> => {
    await journals.prune();
    await receiver.start();
  };
  return optionalComponent(
    { name: "logs", start, check: () => journals.prune(), stop: () => receiver.stop(), status },
    log,
  );
}
