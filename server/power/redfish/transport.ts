import { once } from "node:events";
import { type IncomingHttpHeaders, type IncomingMessage, request } from "node:http";
import { isIP } from "node:net";
import { connect, type TLSSocket } from "node:tls";
import { unzipSync } from "node:zlib";
import { AppError, messageOf } from "../../lib/errors.ts";
import type { PowerTarget } from "../../model/power.ts";
import { required } from "../required-setting.ts";
import type { KnownCertificates } from "./certificates.ts";

export type HttpCall = {
  method: "GET" | "POST" | "PATCH" | "DELETE";
  /** A path or a URL. The host of a URL is ignored, so that a BMC cannot send the credentials elsewhere. */
  path: string;
  headers?: Readonly<Record<string, string>>;
  body?: object;
};

/** `body` is undefined if the response is not JSON. */
export type HttpReply = { status: number; headers: IncomingHttpHeaders; body: unknown };

export type Transport = (call: HttpCall, signal: AbortSignal) => Promise<HttpReply>;

const maxResponseBytes = 2 * 1024 * 1024;

/** Sends each request over a connection of its own, because the web servers of some BMCs mishandle reused ones. */
export function httpsTransport(target: PowerTarget, known: KnownCertificates): Transport {
  const host = required(target, "address");
  const port = target.bmc.port ?? 443;
  const endpoint = `${isIP(host) === 6 ? `[${host}]` : host}:${port}`;
  return async (call, signal) => {
    signal.throwIfAborted();
    const name = isIP(host) === 0 ? { servername: host } : {};
    const socket = connect({ host, port, ...name, rejectUnauthorized: false });
    try {
      await once(socket, "secureConnect", { signal });
      checkCertificate(socket, endpoint, target, known);
      return await exchange(socket, endpoint, call, signal);
    } catch (error) {
      if (error instanceof AppError || signal.aborted) throw error;
      throw new AppError("unavailable", `cannot reach https://${endpoint}: ${messageOf(error)}`);
    } finally {
      socket.on("error", () => undefined).destroy();
    }
  };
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
