import { readIpv4 } from "../lib/read-address.ts";
import { parseIpv6 } from "../lib/ipv6.ts";

/** An HTTP service of the front end: HAProxy on the head accepts its requests and distributes them over nodes. */
export type HttpService = {
  name: string;
  /** The node range that selects the backends. It is evaluated again after every change to the inventory. */
  nodes: string;
  /** TCP port of the web server on each node. */
  port: number;
  /** Where the head listens: `:80`, `192.0.2.1:80` or `[::]:80`. */
  listen: string;
  /** Path of the health check, which must return 2xx or 3xx. Absent: `/` must return a status below 500. */
  check?: string;
  /** Path on the head of the PEM certificate chain. Absent: plain HTTP. */
  certificate?: string;
  /** Path on the head of the PEM private key. Absent: the key is in the certificate file. */
  key?: string;
  /** How long a backend or a client may stay silent during a request. */
  timeoutSeconds?: number;
};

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

/** True for a URL path with an optional query (RFC 3986), without the apostrophe that would end HAProxy's quoting. */
export function isCheckPath(text: string): boolean {
  return text.length <= 1000 && /^\/(?:[\w\-.~!$&()*+,;=:@/?]|%[0-9a-f]{2})*$/i.test(text);
}

/**
 * - `up`: passes its health check and receives requests.
 * - `busy`: healthy, but receives no requests because of batch load.
 * - `starting`: not checked yet.
 * - `down`: fails its health check.
 * - `draining`: receives no new requests and still has open connections. `drained`: has none.
 * - `unknown`: HAProxy does not serve it.
 */
export const backendStates = ["up", "busy", "starting", "down", "draining", "drained", "unknown"] as const;
export type BackendState = (typeof backendStates)[number];

export type BackendResponse = {
  node: string;
  address: string;
  state: BackendState;
  /** Share of requests relative to the other backends, 0 to 100. */
  weight: number;
  requestsPerSecond: number;
  /** Requests and upgraded connections in progress. */
  connections: number;
  /** Requests since HAProxy was started or reloaded. */
  requests: number;
  /** Percentage of the spare CPU capacity that batch work takes. Absent: gossip has no recent load of the node. */
  batchLoad?: number;
  /** Why the health check fails. */
  detail?: string;
};

export type ServiceResponse = HttpService & {
  /** `degraded`: it has a `problem` or a backend that is down. `down`: no backend receives requests. `stopped`: nothing listens. */
  state: "up" | "degraded" | "down" | "stopped";
  /** The reason why HAProxy does not serve the service as configured. */
  problem?: string;
  requestsPerSecond: number;
  backends: readonly BackendResponse[];
};
