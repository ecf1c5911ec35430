import type { Socket } from "node:net";
import { createSecureContext, TLSSocket } from "node:tls";
import { reconcile } from "../../base/lib/reconcile.ts";
import type { Registry } from "./registry.ts";

/** Starts TLS as the server on a connection. The caller must limit the time of the handshake. */
export type AcceptTls = (socket: Socket) => TLSSocket;

/** Returns the head's side of TLS with nodes (common/head-tls.ts). A standby head needs nothing but the authority to take its place. */
export function headTls(registry: Pick<Registry, "authorityCertificate" | "serverIdentity">): AcceptTls {
  const context = reconcile({
    inputs: () => [registry.authorityCertificate()],
    run: () => createSecureContext({ ...registry.serverIdentity(), minVersion: "TLSv1.3" }),
  });
  return (socket) => {
    const secure = new TLSSocket(socket, { isServer: true, secureContext: context() });
    // An error also closes the connection, which is all that its users need to know.
    return secure.on("error", () => undefined);
  };
}
