import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server } from "node:net";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { execa } from "execa";
import {
  generateIssuer,
  generateMemberKey,
  issueCredentials,
  publicKeyOf,
  readMemberTls,
  writeCredentials,
} from "../../../server/standby/certificates.ts";
import { EtcdClient } from "../../../server/standby/etcd-client.ts";
import { memberFiles } from "../../../server/standby/membership.ts";
import type { Ipv4 } from "../../../server/base/lib/ipv4.ts";
import { temporaryDirectory } from "../general/temporary.ts";
import { until } from "../general/until.ts";

/** A client whose connections pass through a proxy. With `drop` set, the proxy discards the data in one direction. */
export type EtcdLink = {
  etcd: EtcdClient;
  endpoint: string;
  drop: "requests" | "responses" | undefined;
  /** The bytes that have arrived at the proxy. */
  bytes: number;
};

/** The client also uses the proxy of `fallback`, as it would another member. */
type CreateLink = (timeoutMs: number, fallback?: EtcdLink) => Promise<EtcdLink>;

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

/** Starts one etcd member with its default limits on a free loopback port. Returns a function that creates clients. */
export async function startLoopbackEtcd(t: TestContext): Promise<CreateLink> {
  const directory = temporaryDirectory(t);
  const key = generateMemberKey();
  const self = { name: "etcd", role: "witness", address: "127.0.0.1" as Ipv4 } as const;
  writeCredentials(directory, key, issueCredentials(generateIssuer(), self, publicKeyOf(key)));
  const files = memberFiles(directory);
  const placeholder = createServer();
  const port = await listen(placeholder);
  await once(placeholder.close(), "close");
  const flags = {
    "data-dir": join(directory, "data"),
    "listen-client-urls": `https://127.0.0.1:${port}`,
    "advertise-client-urls": `https://127.0.0.1:${port}`,
    "listen-peer-urls": "http://127.0.0.1:0",
    "cert-file": files.certificate,
    "key-file": files.key,
    "trusted-ca-file": files.authority,
  };
  const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
  const env = process.arch === "arm64" ? { ETCD_UNSUPPORTED_ARCH: "arm64" } : {};
  const server = execa("etcd", args, { stdio: "ignore", reject: false, env });
  t.after(() => server.kill("SIGKILL"));

  const createLink: CreateLink = async (timeoutMs, fallback) => {
    const proxy = createServer((client) => {
      const upstream = connect(port, "127.0.0.1");
      for (const [from, to, direction] of [
        [client, upstream, "requests"],
        [upstream, client, "responses"],
      ] as const) {
        from.setNoDelay().on("error", () => undefined);
        from.on("close", () => to.destroy());
        from.on("data", (chunk) => {
          link.bytes += chunk.length;
          if (link.drop !== direction) to.write(chunk);
        });
      }
    });
    const endpoint = `https://127.0.0.1:${await listen(proxy)}`;
    const endpoints = (): string[] => [endpoint, fallback?.endpoint ?? []].flat();
    const etcd = new EtcdClient({ endpoints, tls: readMemberTls(directory), timeoutMs });
    const link: EtcdLink = { etcd, endpoint, drop: undefined, bytes: 0 };
    t.after(() => {
      etcd.close();
      proxy.close();
    });
    return link;
  };
  const { etcd } = await createLink(2000);
  await until("etcd to respond", () => etcd.get({ key: "a" }).then(Boolean, () => false));
  return createLink;
}
