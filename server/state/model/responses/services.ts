import { z } from "zod";
import { list, named, number, optionalNumber, optionalText, optionalTexts, text } from "./fields.ts";

export const backendStates = ["up", "busy", "starting", "down", "draining", "drained", "unknown"] as const;
export type BackendState = (typeof backendStates)[number];

const backendState = z.enum(backendStates).describe(
  `\`up\`: receives requests. \`busy\`: healthy, but receives none because of batch load. \`starting\`: not checked yet.
\`down\`: fails its health check. \`draining\`: receives no new requests and has open connections. \`drained\`: has none.
\`unknown\`: HAProxy does not serve it.`,
);

const backend = z.strictObject({
  node: text,
  address: text,
  state: backendState,
  weight: number.describe("The share of requests relative to the other backends, from 0 to 100."),
  requestsPerSecond: number,
  connections: number.describe("The requests and upgraded connections in progress."),
  requests: number.describe("The requests since HAProxy was started or reloaded."),
  batchLoad: optionalNumber.describe("The percentage of spare CPU capacity that batch work takes, if known."),
  detail: optionalText.describe("Why the health check fails."),
});
export type BackendResponse = z.output<typeof backend>;

export const serviceSchema = named("Service", "An HTTP service, which HAProxy distributes over nodes.", {
  name: text.describe("The name of the service."),
  nodes: text.describe("The range that selects the backends. It follows changes to the inventory."),
  port: number.describe("The TCP port of the web server on each node."),
  listen: text.describe("Where the head listens: `:80`, `192.0.2.1:80` or `[::]:80`."),
  check: optionalText.describe("A path that must return 2xx or 3xx. Absent: `/` must not return 5xx."),
  checkHost: optionalText.describe("The `Host` header of the health check. Absent: `localhost`."),
  certificate: optionalText.describe("The path on the head of the PEM certificates. Absent: plain HTTP."),
  key: optionalText.describe("The path on the head of the PEM key. Absent: it is in the certificate file."),
  timeoutSeconds: optionalNumber.describe("How long a backend or client may be silent during a request."),
  trustedProxies: optionalTexts.describe(
    "The addresses and subnets whose `X-Forwarded-*` headers are accepted.",
  ),
  state: z
    .enum(["up", "degraded", "down", "stopped"])
    .describe("`degraded`: it has a problem, or a backend is down. `down`: all are. `stopped`: no listener."),
  problem: optionalText.describe("Why HAProxy does not serve the service as configured."),
  certificateExpiresAtMs: optionalNumber.describe("When the certificate that HAProxy serves expires."),
  certificateRenewalDueAtMs: optionalNumber.describe("From when the head warns that it expires soon."),
  certificateProblem: optionalText.describe("Why the certificate or key file is not valid."),
  requestsPerSecond: number.describe("The current rate of requests to all backends."),
  backends: list(backend).describe("The nodes in the range."),
});
export type ServiceResponse = z.output<typeof serviceSchema>;
export type CertificateStatus = Pick<
  ServiceResponse,
  "certificateExpiresAtMs" | "certificateRenewalDueAtMs" | "certificateProblem"
>;
