/** Clients for live updates and node logs. They share no code with the agent, so they keep behaving like a released one. */
import { createPublicKey, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type IncomingMessage, request } from "node:http";
import { connect, type Socket } from "node:net";
import { buffer } from "node:stream/consumers";
import { connect as connectTls } from "node:tls";
import type { JournalRequest, Json, UpdateRequest } from "../fixtures.ts";
import { scaled } from "../../support/general/time-limit.ts";
import { readResponse, sendAsNode } from "./http.ts";
import { headAddress, httpPort, logPort } from "./layout.ts";

type UpdateHeader = {
  files: { path: string; digest: string }[];
  contents: { digest: string; bytes: number }[];
};

/** Returns the head's identity, and the manifest with the content of each file. */
export async function downloadUpdate({
  from,
  id,
  bearer,
  keyFile,
}: UpdateRequest): Promise<Record<string, Json>> {
  const key = readFileSync(keyFile, "utf8");
  const publicKey = createPublicKey(key).export({ type: "spki", format: "pem" });
  const { json } = await readResponse(
    await sendAsNode({ from, method: "POST", path: `/node/${id}/certificate`, bearer, body: { publicKey } }),
  );
  const { certificate, authority } = json as { certificate: string; authority: string };

  const signal = AbortSignal.timeout(scaled(60_000));
  const headers = { authorization: `Bearer ${bearer}`, connection: "Upgrade", upgrade: "provision-updates" };
  const path = `/node/${id}/updates`;
  const outgoing = request({
    host: headAddress,
    port: httpPort,
    localAddress: from,
    path,
    headers,
    agent: false,
  });
  outgoing.on("response", ({ statusCode }) => outgoing.destroy(new Error(`status ${statusCode}`)));
  const [, socket] = (await once(outgoing.end(), "upgrade", { signal })) as [IncomingMessage, Socket];
  // OpenSSL would check the dates by the real clock, but the head issues certificates by the sandbox's clock.
  const secure = connectTls({
    socket,
    key,
    cert: certificate,
    minVersion: "TLSv1.3",
    rejectUnauthorized: false,
  });
  await once(secure, "secureConnect", { signal });
  const head = secure.getPeerX509Certificate();
  if (head?.verify(new X509Certificate(authority).publicKey) !== true)
    throw new Error("the head's certificate is not from the cluster's authority");

  secure.write(`${JSON.stringify({ have: [] })}\n`);
  const bytes = await buffer(secure);
  let at = bytes.indexOf("\n") + 1;
  const { contents, files, ...manifest } = JSON.parse(bytes.toString("utf8", 0, at)) as UpdateHeader;
  const texts = new Map(
    contents.map((each) => [each.digest, bytes.toString("utf8", at, (at += each.bytes))]),
  );
  if (at !== bytes.length) throw new Error("the lengths of the contents do not add up");
  return {
    // The boot number in the name is a timestamp.
    head: head.subjectAltName?.replaceAll(/\d{6,}/g, "N") ?? "",
    json: { ...manifest, files: files.map((file) => ({ ...file, text: texts.get(file.digest) ?? "" })) },
  };
}

/** Returns the head's first line, once the head has stored the entries and closed the connection. */
export async function sendJournal({ from, id, token, boot, entries }: JournalRequest): Promise<string> {
  const signal = AbortSignal.timeout(scaled(60_000));
  const toHead = { host: headAddress, port: logPort, localAddress: from, allowHalfOpen: true, signal };
  const socket = connectTls({ socket: connect(toHead), allowHalfOpen: true, rejectUnauthorized: false });
  socket.write(`provision-journal 1 ${id} ${token} ${boot}\n`);
  const [reply] = (await once(socket, "data")) as [Buffer];
  socket.end(entries.map((entry) => `${JSON.stringify(entry)}\n`).join(""));
  await once(socket.resume(), "close");
  return reply.toString().trim();
}
