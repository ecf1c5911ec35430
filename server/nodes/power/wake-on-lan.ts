import { createSocket } from "node:dgram";
import { once } from "node:events";
import { AppError } from "../../base/lib/errors.ts";
import { broadcastOf } from "../../base/lib/ipv4.ts";
import { type Network, networkOf } from "../../state/model/network.ts";
import type { PowerDriver, PowerTarget } from "../../state/model/power.ts";

const discardPort = 9;
/** Nothing acknowledges the packet. */
const repetitions = 3;

/** Wakes a machine with a magic packet for each of its MAC addresses. It cannot read the state or power off. */
export function wakeOnLanDriver(networks: readonly Network[]): PowerDriver {
  return {
    control: (target) => ({
      state: async () => "unknown",
      set: async (state) => {
        if (state === "off") throw new AppError("invalid", "Wake-on-LAN can only power a machine on");
        await wake(target, networks);
      },
    }),
  };
}

async function wake({ node, bmc }: PowerTarget, networks: readonly Network[]): Promise<void> {
  const network = networkOf(node.ip, networks);
  if (network === undefined)
    throw new AppError("invalid", `${node.ip} is not in a subnet that the head serves`);
  if (node.macs.length === 0) throw new AppError("invalid", "Wake-on-LAN needs the node's MAC address");
  const socket = createSocket("udp4");
  try {
    await once(socket.bind(), "listening");
    socket.setBroadcast(true);
    for (const mac of Array.from({ length: repetitions }, () => node.macs).flat()) {
      const packet = Buffer.from("ff".repeat(6) + mac.replaceAll(":", "").repeat(16), "hex");
      await new Promise((resolve, reject) => {
        const port = bmc.port ?? discardPort;
        socket.send(packet, port, broadcastOf(network.subnet), (error) =>
          error ? reject(error) : resolve(0),
        );
      });
    }
  } finally {
    socket.close();
  }
}
