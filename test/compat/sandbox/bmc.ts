/** The smallest Redfish service that reports a power state. The steps use it to check stored certificate fingerprints. */
import { once } from "node:events";
import { createServer, type Server } from "node:https";
import type { Json } from "../fixtures.ts";
import { bmcAddress, bmcPort } from "./layout.ts";

const resources: Record<string, Json> = {
  "/redfish/v1/": { Systems: { "@odata.id": "/redfish/v1/Systems" } },
  "/redfish/v1/Systems": { Members: [{ "@odata.id": "/redfish/v1/Systems/1" }] },
  "/redfish/v1/Systems/1": { PowerState: "On" },
};

let server: Server | undefined;

export async function serveBmc(pem: string): Promise<void> {
  stopBmc();
  server = createServer({ cert: pem, key: pem }, ({ url = "" }, response) => {
    response.writeHead(url in resources ? 200 : 404, { "content-type": "application/json" });
    response.end(JSON.stringify(resources[url] ?? {}));
  });
  await once(server.listen(bmcPort, bmcAddress), "listening");
}

export function stopBmc(): void {
  server?.close().closeAllConnections();
  server = undefined;
}
