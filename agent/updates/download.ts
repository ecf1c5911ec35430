import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { connect, createSecureContext, type SecureContext } from "node:tls";
import {
  type Manifest,
  type UpdateHeader,
  type UpdateRequest,
  updatesProtocol,
} from "../../common/updates.ts";
import { readIdentity } from "../peers/verify.ts";

// An `import` would also load undici; see session/head-client.ts.
const { request } = process.getBuiltinModule("node:http");

/** A manifest, and by digest the content of each file that the node does not have. */
export type Download = Manifest & { contents: ReadonlyMap<string, Buffer> };

/** What the node needs to reach the head. `authority`, `certificate` and `key` are in PEM. */
export type UpdateAccess = {
  url: string;
  credential: string;
  authority: string;
  certificate: string;
  key: string;
};

const idleLimitMs = 20_000;

/** Parses the node's keys. That costs about as much as a handshake, so the result is worth keeping. */
export function secureContextOf({ authority, certificate, key }: UpdateAccess): SecureContext {
  return createSecureContext({ ca: authority, cert: certificate, key, minVersion: "TLSv1.3" });
}

/** Downloads the node's current files (common/updates.ts). @throws Error unless all of it came from the head */
export async function downloadUpdate(
  access: UpdateAccess,
  wanted: UpdateRequest,
  secureContext: SecureContext = secureContextOf(access),
): Promise<Download> {
  const socket = connect({
    socket: await upgrade(access),
    secureContext,
    // Every node has a certificate from the same authority.
    checkServerIdentity: (_host, { subjectaltname }) =>
      readIdentity(subjectaltname)?.id === 0
        ? undefined
        : new Error("the server's certificate is not the head's"),
  });
  socket.setTimeout(idleLimitMs, () => socket.destroy(timeoutError()));
  try {
    await once(socket, "secureConnect");
    socket.write(`${JSON.stringify(wanted)}\n`);
    return parseResponse(Buffer.concat((await socket.toArray()) as Buffer[]));
  } finally {
    socket.destroy();
  }
}

function upgrade({ url, credential }: UpdateAccess): Promise<Socket> {
  const { promise, resolve, reject } = Promise.withResolvers<Socket>();
  const outgoing = request(`${url.replace(/\/+$/, "")}/updates`, {
    agent: false,
    timeout: idleLimitMs,
    headers: { Authorization: `Bearer ${credential}`, Connection: "Upgrade", Upgrade: updatesProtocol },
  });
  outgoing.on("upgrade", (_response, socket: Socket) => resolve(socket.setTimeout(0).setNoDelay()));
  outgoing.on("response", ({ statusCode }: IncomingMessage) =>
    outgoing.destroy(new Error(`the head returned HTTP status ${statusCode}`)),
  );
  outgoing.on("timeout", () => outgoing.destroy(timeoutError()));
  outgoing.on("error", reject);
  outgoing.end();
  return promise;
}

function timeoutError(): Error {
  return new Error(`no response within ${idleLimitMs / 1000} s`);
}

function parseResponse(bytes: Buffer): Download {
  const incomplete = new Error("the head closed the connection before the update was complete");
  let at = bytes.indexOf("\n") + 1;
  if (at === 0) throw incomplete;
  const header = JSON.parse(bytes.toString("utf8", 0, at)) as UpdateHeader;
  const contents = new Map<string, Buffer>();
  for (const { digest, bytes: length } of header.contents)
    contents.set(digest, bytes.subarray(at, (at += length)));
  if (at !== bytes.length) throw incomplete;
  return { ...header, contents };
}
