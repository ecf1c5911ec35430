/** A small Redfish service on every address of the driver. It reports a power state and an inventory, and accepts any login. */
import { once } from "node:events";
import { createServer, type Server } from "node:https";
import type { Json } from "../fixtures.ts";
import { bmcPort } from "./layout.ts";

const link = (path: string) => ({ "@odata.id": `/redfish/v1/${path}` });

const resources: Record<string, Json> = {
  "/redfish/v1/": { Systems: link("Systems"), UpdateService: link("UpdateService") },
  "/redfish/v1/Systems": { Members: [link("Systems/1")] },
  "/redfish/v1/Systems/1": {
    PowerState: "On",
    Status: { Health: "OK" },
    Bios: link("Bios"),
    LogServices: link("Logs"),
  },
  "/redfish/v1/UpdateService": { FirmwareInventory: link("Firmware") },
  "/redfish/v1/Firmware": { Members: [{ ...link("Firmware/BIOS"), Name: "BIOS", Version: "2.1" }] },
  "/redfish/v1/Bios": { Attributes: { BootMode: "Uefi" } },
  "/redfish/v1/Logs": { Members: [link("Logs/SEL")] },
  "/redfish/v1/Logs/SEL": { Entries: link("Logs/SEL/Entries") },
  "/redfish/v1/Logs/SEL/Entries": {
    Members: [{ ...link("Logs/SEL/Entries/1"), Severity: "Critical", Message: "Fan 1 has failed" }],
  },
};

let server: Server | undefined;

export async function serveBmc(pem: string): Promise<void> {
  stopBmc();
  server = createServer({ cert: pem, key: pem }, ({ url = "" }, response) => {
    response.writeHead(url in resources ? 200 : 404, { "content-type": "application/json" });
    response.end(JSON.stringify(resources[url] ?? {}));
  });
  await once(server.listen(bmcPort, "0.0.0.0"), "listening");
}

export function stopBmc(): void {
  server?.close().closeAllConnections();
  server = undefined;
}
