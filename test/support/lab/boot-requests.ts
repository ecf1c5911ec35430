/**
 * A program for a node's Node.js, which makes the requests of a boot from the running system. Its arguments are the head's URL, the node's
 * MAC address and the source port for the private overlay. It prints the status of that last request.
 */
export const bootRequests = String.raw`
const [url, mac, port] = process.argv.slice(1);
const { once } = require("node:events");
const get = async (address) => Buffer.from(await (await fetch(address)).arrayBuffer());
(async () => {
  let overlay;
  // The head starts no boot until the node has been silent for some seconds.
  while (overlay === undefined) {
    await require("node:timers/promises").setTimeout(1000);
    const script = await get(url + "/boot/" + mac.replaceAll(":", "-") + "/script.ipxe");
    overlay = /--name overlay.img (\S+)/.exec(script)?.[1];
  }
  const tunnel = require("node:http").request(url, { method: "CONNECT", path: "head.provision.invalid:443", localPort: Number(port) });
  const [, socket] = await once(tunnel.end(), "connect");
  const secure = require("node:tls").connect({ socket, rejectUnauthorized: false });
  await once(secure, "secureConnect");
  const archive = await get(overlay);
  const text = archive.toString("latin1") + (archive[0] === 0x1f ? require("node:zlib").gunzipSync(archive) : "");
  const valueOf = (name) => new RegExp(name + "='(.*)'").exec(text)[1];
  const headers = { authorization: "Bearer " + valueOf("PROVISION_TOKEN"), "content-type": "application/json" };
  const request = require("node:http").request(valueOf("PROVISION_URL") + "/overlay", { method: "POST", headers, createConnection: () => secure });
  const [response] = await once(request.end("{}"), "response");
  console.log(response.statusCode);
  process.exit(0);
})();
`;
