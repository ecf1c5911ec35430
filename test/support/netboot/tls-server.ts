import { generateKeyPairSync } from "node:crypto";
import type { Server } from "node:http";
import { serveTunnels } from "../../../server/admin/node-api/tls-tunnel.ts";
import { certifyServer, makeAuthority } from "../../../server/nodes/trust/authority.ts";
import { headTls } from "../../../server/nodes/trust/head-tls.ts";

const authority = makeAuthority();
const { publicKey, privateKey: key } = generateKeyPairSync("ec", {
  namedCurve: "prime256v1",
  publicKeyEncoding: { type: "spki", format: "pem" },
  privateKeyEncoding: { type: "pkcs8", format: "pem" },
});

/** Returns the certificate with which a client verifies the servers of `acceptNodeTls`. */
export const testAuthority = (): string => authority.certificate;

const accept = headTls({
  authorityCertificate: testAuthority,
  serverIdentity: () => ({ key, cert: certifyServer(publicKey, authority) }),
});

/** Lets a stand-in for the head accept TLS as the head does. */
export function acceptNodeTls(server: Server): void {
  serveTunnels(server, accept, () => false);
}
