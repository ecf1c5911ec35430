import { once } from "node:events";
import { Agent, type IncomingMessage, request } from "node:http";
import { buffer } from "node:stream/consumers";
import { useHeadTls } from "../../../common/head-tls.ts";
import { readArchive } from "../../../server/testbed/simulate/overlay-archive.ts";
import { bootEnvironment } from "../../../server/testbed/simulate/system.ts";

/** Returns the archive with a node's root files, as the initrd gets it. That is the loader's own archive if the boot has no TLS. */
export async function privateOverlay(fromLoader: Uint8Array): Promise<Uint8Array> {
  const { url, token, authority } = bootEnvironment(readArchive(fromLoader));
  if (authority === undefined) return fromLoader;
  const agent = useHeadTls(new Agent(), () => ({ url, authority }));
  const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
  const outgoing = request(`${url}/overlay`, { method: "POST", agent, headers }).end("{}");
  const [response] = (await once(outgoing, "response")) as [IncomingMessage];
  const body = await buffer(response);
  if (response.statusCode !== 200) throw new Error(`HTTP status ${response.statusCode}: ${body.toString()}`);
  return body;
}
