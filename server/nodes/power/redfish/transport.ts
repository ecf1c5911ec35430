import { once } from "node:events";
import { type IncomingHttpHeaders, type IncomingMessage, request } from "node:http";
import { isIP } from "node:net";
import { connect, type TLSSocket } from "node:tls";
import { unzipSync } from "node:zlib";
import { AppError, errnoOf, messageOf } from "../../../base/lib/errors.ts";
import type { PowerTarget } from "../../../state/model/power.ts";
import { endpointOf } from "../../../state/model/settings/bmc-address.ts";
import { busy, noResponse } from "../failures.ts";
import { required } from "../required-setting.ts";
import type { KnownCertificates } from "./certificates.ts";

export type HttpCall = {
  method: "GET" | "POST" | "PATCH" | "DELETE";
  /** A path or a URL. The host of a URL is ignored, so that a BMC cannot send the credentials elsewhere. */
  path: string;
  headers?: Readonly<Record<string, string>>;
  body?: object;
  /** If true, only the time limit of the whole conversation applies. */
  isSlow?: boolean;
};

/** `body` is undefined if the response is not JSON. */
export type HttpReply = { status: number; headers: IncomingHttpHeaders; body: unknown };

export type Transport = (call: HttpCall, signal: AbortSignal) => Promise<HttpReply>;

const maxResponseBytes = 2 * 1024 * 1024;

/**
 * Sends each request over a connection of its own, because the web servers of some BMCs mishandle reused ones. A request
 * fails after `requestMs`, so that one lost response does not use up the time for a change.
 */
export function httpsTransport(target: PowerTarget, known: KnownCertificates, requestMs: number): Transport {
  const host = required(target, "address");
  const port = target.bmc.port ?? 443;
  const endpoint = endpointOf(host, port);
  return async (call, outer) => {
    outer.throwIfAborted();
    const timeout = call.isSlow === true ? outer : AbortSignal.timeout(requestMs);
    const signal = AbortSignal.any([outer, timeout]);
    const name = isIP(host) === 0 ? { servername: host } : {};
    const socket = connect({ host, port, ...name, rejectUnauthorized: false });
    try {
      await once(socket, "secureConnect", { signal });
      checkCertificate(socket, endpoint, target, known);
      return await exchange(socket, endpoint, call, signal);
    } catch (error) {
      if (error instanceof AppError || outer.aborted) throw error;
      if (timeout.aborted)
        throw noResponse(`https://${endpoint} did not respond within ${requestMs / 1000} s`);
      throw connectionFailure(endpoint, error);
    } finally {
      socket.on("error", () => undefined).destroy();
    }
  };
}

function connectionFailure(endpoint: string, error: unknown): AppError {
  const code = errnoOf(error) ?? "";
  if (code.startsWith("ERR_SSL_")) {
    const reason = code.slice("ERR_SSL_".length).replaceAll("_", " ").toLowerCase();
    return noResponse(
      `cannot set up TLS with ${endpoint}: ${reason}`,
      "Redfish needs HTTPS with TLS 1.2 or later; check bmc.port, update the BMC's firmware, or set bmc.driver=ipmi",
    );
  }
  const message = `cannot reach https://${endpoint}: ${messageOf(error)}`;
  // A BMC that accepts a connection and then drops it is overloaded or restarting.
  return code === "ECONNRESET" || code === "EPIPE" ? busy(message) : noResponse(message);
}

/** Runs before anything is sent. A certificate must be signed by a trusted authority or be the one seen first. */
function checkCertificate(
  socket: TLSSocket,
  endpoint: string,
  { acceptCertificate, node }: PowerTarget,
  known: KnownCertificates,
): void {
  const fingerprint = socket.getPeerX509Certificate()?.fingerprint256 ?? "none";
  const remembered = known.get(endpoint);
  if (fingerprint === remembered) return;
  if (remembered !== undefined && !socket.authorized && !acceptCertificate) {
    throw new AppError("forbidden", `the certificate of ${endpoint} has changed to SHA-256 ${fingerprint}`, {
      hint: `if that is expected: provision power status ${node.name} --accept-certificate`,
    });
  }
  known.set(endpoint, fingerprint);
}

async function exchange(
  socket: TLSSocket,
  endpoint: string,
  { method, path, headers, body }: HttpCall,
  signal: AbortSignal,
): Promise<HttpReply> {
  const json = body === undefined ? undefined : JSON.stringify(body);
  const { pathname, search } = new URL(path, "https://bmc/");
  const sent = request({
    createConnection: () => socket,
    method,
    path: pathname + search,
    signal,
    headers: {
      Host: endpoint.replace(/:443$/, ""),
      Accept: "application/json",
      Connection: "close",
      "OData-Version": "4.0",
      ...(json === undefined
        ? {}
        : { "Content-Type": "application/json", "Content-Length": Buffer.byteLength(json) }),
      ...headers,
    },
  });
  const [response] = (await once(sent.end(json), "response")) as [IncomingMessage];
  sent.on("error", () => undefined);
  return { status: response.statusCode ?? 0, headers: response.headers, body: await readJson(response) };
}

async function readJson(response: IncomingMessage): Promise<unknown> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    length += chunk.length;
    if (length > maxResponseBytes) throw new Error("the response is larger than 2 MiB");
    chunks.push(chunk);
  }
  try {
    const bytes = Buffer.concat(chunks);
    const isCompressed = /gzip|deflate/.test(response.headers["content-encoding"] ?? "");
    return JSON.parse(
      (isCompressed ? unzipSync(bytes, { maxOutputLength: maxResponseBytes }) : bytes).toString(),
    );
  } catch {
    return undefined;
  }
}
