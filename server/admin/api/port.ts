// Any user can open a free port above 1023, and would then receive the tokens of the API's clients. The API's port therefore stays bound while the head is stopped.
import { closeSync } from "node:fs";
import { networkInterfaces } from "node:os";
import type { Ip } from "../../base/lib/ipv6.ts";
import { type DeviceAddress, deviceTcpReservation, everyDevice } from "../../base/net/device-socket.ts";
import { startDetached } from "../../base/os/processes.ts";
import { holderScript } from "../../paths.ts";
import { defaultApiPort } from "../../state/config/api-schema.ts";
import type { ApiConfig } from "../../state/config/config.ts";

/** A client tries both loopback addresses for the name `localhost`. */
export const localhostAddresses: readonly string[] = ["127.0.0.1", "::1"];

/** Returns where the API listens, with the configured address first. */
export function apiPlaces({
  address,
  port = defaultApiPort,
}: Pick<ApiConfig, "address" | "port">): DeviceAddress[] {
  const loopback = networkInterfaces()["lo"]?.map((each) => each.address) ?? [];
  const others = localhostAddresses.includes(address)
    ? localhostAddresses.filter((each) => each !== address && loopback.includes(each))
    : [];
  return [address, ...others].map((each) => ({
    device: everyDevice,
    address: each as Ip,
    port,
    reusesPort: true,
  }));
}

/** Leaves a process that keeps the port bound for this user. It does not listen, so a stopped head still refuses connections. */
export async function reserveApiPort(api: Pick<ApiConfig, "address" | "port">): Promise<number> {
  const descriptors = apiPlaces(api).map((place) => deviceTcpReservation({ ...place, mayLackAddress: true }));
  const { pid } = await startDetached(["/bin/sh", holderScript, "port-holder"], "/dev/null", descriptors);
  for (const descriptor of descriptors) closeSync(descriptor);
  return pid;
}
