import { readIpv4 } from "../../base/lib/read-address.ts";
import { parseIpv6 } from "../../base/lib/ipv6.ts";
import type { CertificateStatus, ServiceResponse } from "./responses/services.ts";

/** An HTTP service of the front end: HAProxy on the head accepts its requests and distributes them over nodes. */
export type HttpService = Omit<
  ServiceResponse,
  "state" | "problem" | "requestsPerSecond" | "backends" | keyof CertificateStatus
>;

/** A service as specified in a request or a cluster file, before validation. */
export type DescribedService = Pick<HttpService, "name"> & Partial<HttpService>;

export const defaultTimeoutSeconds = 60;

/** `address` is `0.0.0.0` for all IPv4 addresses, and `::` for all addresses of both families. */
export type Endpoint = { address: string; port: number };

export function isPort(value: number): boolean {
  return Number.isInteger(value) && value >= 1 && value <= 65_535;
}

/** Parses `80`, `:80`, `*:80`, `192.0.2.1:80` or `[2001:db8::1]:80`. */
export function parseListen(text: string): Endpoint | undefined {
  const match = /^(?:(?:\[(?<v6>[0-9a-f:.]+)\]|(?<v4>[0-9.]+)|\*)?:)?(?<port>\d{1,5})$/i.exec(text);
  const { v6, v4 = "0.0.0.0", port } = match?.groups ?? {};
  const address = v6 === undefined ? readIpv4(v4).value : parseIpv6(v6);
  return address !== undefined && isPort(Number(port)) ? { address, port: Number(port) } : undefined;
}

export function formatListen({ address, port }: Endpoint): string {
  if (address === "0.0.0.0") return `:${port}`;
  return address.includes(":") ? `[${address}]:${port}` : `${address}:${port}`;
}

/** Returns true if the two endpoints cannot be bound at the same time. */
export function endpointsOverlap(one: Endpoint, other: Endpoint): boolean {
  const covers = ({ address }: Endpoint, covered: Endpoint): boolean =>
    address === covered.address ||
    address === "::" ||
    (address === "0.0.0.0" && !covered.address.includes(":"));
  return one.port === other.port && (covers(one, other) || covers(other, one));
}

/** Returns true for a URL path with an optional query (RFC 3986). Rejects apostrophes, because they would break HAProxy's quoting. */
export function isCheckPath(text: string): boolean {
  return text.length <= 1000 && /^\/(?:[\w\-.~!$&()*+,;=:@/?]|%[0-9a-f]{2})*$/i.test(text);
}

/** Returns true for a host with an optional port (RFC 9110, section 7.2). HAProxy would expand a percent sign, so none is allowed. */
export function isCheckHost(text: string): boolean {
  return /^(?:\w[\w.-]{0,253}|\[[0-9a-f:.]{2,45}\])(?::\d{1,5})?$/i.test(text);
}
