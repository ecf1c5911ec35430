// Stands in for a site's production machines. Usage: production-driver.ts ADDRESS. Prints `listening`, then a line for each contact.
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";
import type { TestContext } from "node:test";
import { RedfishMock } from "../hardware/redfish-mock.ts";

const [address = "127.0.0.1"] = process.argv.slice(2);
const tcpPorts = {
  ssh: 22,
  webhook: 80,
  portmapper: 111,
  nfs: 2049,
  slurmctld: 6817,
  slurmd: 6818,
  slurmdbd: 6819,
  cache: 8080,
};
const udpPorts = { switch: 161, ipmi: 623, gossip: 7946 };

const { server } = await new RedfishMock().listen({ after: () => undefined } as unknown as TestContext);
await once(server.close(), "close");
server.on("connection", () => console.log("bmc"));
server.on("request", ({ method, url }) => console.log(`bmc ${method} ${url}`));
await once(server.listen(443, address), "listening");
for (const [name, port] of Object.entries(tcpPorts)) {
  const listener = createServer((socket) => {
    console.log(name);
    socket.destroy();
  });
  await once(listener.listen(port, address), "listening");
}
for (const [name, port] of Object.entries(udpPorts))
  await once(createSocket("udp4", () => console.log(name)).bind(port, address), "listening");
console.log("listening");
