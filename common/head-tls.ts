/**
 * TLS between a node and the head. Part of the contract (contract.ts).
 *
 * It uses the head's HTTP port, so that firewalls need no further rule. The client sends `CONNECT head.provision.invalid:443`. After the
 * status 200, the connection carries TLS 1.3, and in it ordinary requests below `/node/`. `openssl s_client -proxy` does the same.
 */
import type { Agent } from "node:http";
import { connect, type Socket } from "node:net";
import { connect as connectTls, type TLSSocket } from "node:tls";
import { callbackify } from "node:util";

/** The name in the head's certificate. Members have certificates from the same authority, but the name of a member has no dot. */
export const headTlsName = "head.provision.invalid";
export const tunnelTarget = `${headTlsName}:443`;

/** The file beside the agent's configuration that holds the certificate of the cluster's authority. */
export const authorityFileName = "authority.pem";
export const authorityOnRoot = `/etc/provision/${authorityFileName}`;

/** `authority` is the only certificate that the client trusts, in PEM. */
export type HeadTlsTarget = {
  url: string;
  authority: string;
  localAddress?: string | undefined;
  localPort?: number;
};

const connectLimitMs = 10_000;

/** Makes an HTTP agent send all its requests over TLS. It calls `target` and `started` for each new connection. */
export function useHeadTls(
  agent: Agent,
  target: () => HeadTlsTarget,
  started?: (handshake: Promise<unknown>) => void,
): Agent {
  const createConnection = callbackify(async (_options: unknown) => {
    const handshake = connectHeadTls(target());
    started?.(handshake);
    return await handshake;
  });
  return Object.assign(agent, { createConnection });
}

/** Opens a TLS connection to the head at an `http://` URL. Resolves only when the head's certificate is verified. */
function connectHeadTls({ url, authority, localAddress, localPort }: HeadTlsTarget): Promise<TLSSocket> {
  const { promise, resolve, reject } = Promise.withResolvers<TLSSocket>();
  const { hostname: host, port } = new URL(url);
  const plain = connect({
    host,
    port: Number(port || 80),
    noDelay: true,
    ...(localAddress && { localAddress }),
    ...(localPort && { localPort }),
  });
  const limit = setTimeout(
    () => reject(new Error(`no TLS connection within ${connectLimitMs} ms`)),
    connectLimitMs,
  );
  plain.on("error", reject).on("close", () => reject(new Error("the head closed the connection")));
  plain.write(`CONNECT ${tunnelTarget} HTTP/1.1\r\nHost: ${tunnelTarget}\r\n\r\n`);
  const shakeHands = (): void => {
    const options = {
      ca: authority,
      servername: headTlsName,
      minVersion: "TLSv1.3",
      ecdhCurve: "X25519",
    } as const;
    const secure = connectTls({ socket: plain, ...options }, () => resolve(secure));
    secure.on("error", reject);
  };
  tunnelOpens(plain).then(shakeHands).catch(reject);
  promise.catch(() => plain.destroy());
  return promise.finally(() => clearTimeout(limit));
}

/** Reads the response to CONNECT. The head sends nothing after it until the client starts the handshake. */
function tunnelOpens(socket: Socket): Promise<void> {
  return new Promise((resolve, reject) => {
    let text = "";
    const onData = (chunk: Buffer): void => {
      text += chunk.toString("latin1");
      if (!text.includes("\r\n\r\n") && text.length < 4096) return;
      socket.off("data", onData);
      const status = /^HTTP\/1\.[01] (\d{3})/.exec(text)?.[1] ?? "unknown";
      if (status === "200") resolve();
      else reject(new Error(`the head refused TLS with HTTP status ${status}`));
    };
    socket.on("data", onData);
  });
}
