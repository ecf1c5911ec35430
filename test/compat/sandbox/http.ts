/** Clients for the admin socket, the TCP listener and for the routes that nodes use. */
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { type RequestOptions, request as secureRequest } from "node:https";
import type { Socket } from "node:net";
import { buffer } from "node:stream/consumers";
import { connect as connectTls } from "node:tls";
import { gunzipSync } from "node:zlib";
import type { Json } from "../fixtures.ts";
import { scaled } from "../../support/general/time-limit.ts";
import { apiPort, headAddress, httpPort, socket } from "./layout.ts";
import { parseMetrics } from "./metrics.ts";

async function send(options: RequestOptions, headers: Record<string, string>, body?: Json) {
  // A string is sent as it is, which allows malformed JSON.
  const text = typeof body === "string" ? body : JSON.stringify(body);
  const content =
    body === undefined
      ? {}
      : { "content-type": "application/json", "content-length": Buffer.byteLength(text) };
  const signal = AbortSignal.timeout(scaled(60_000));
  const open = options.protocol === "https:" ? secureRequest : request;
  const outgoing = open({ agent: false, ...options, signal, headers: { ...content, ...headers } });
  outgoing.end(text);
  return ((await once(outgoing, "response")) as [IncomingMessage])[0];
}

export function sendToSocket(
  method: string,
  path: string,
  body?: Json,
  headers: Record<string, string> = {},
): Promise<IncomingMessage> {
  const author = { "x-provision-user": "alice", "x-provision-command": "script" };
  return send({ socketPath: socket, method, path }, { ...author, ...headers }, body);
}

/** The steps that use `--remote` verify the listener's certificate, so this client does not. */
export function sendToListener(
  method: string,
  path: string,
  headers: Record<string, string>,
  body?: Json,
): Promise<IncomingMessage> {
  const listener = { protocol: "https:", host: headAddress, port: apiPort, rejectUnauthorized: false };
  return send({ ...listener, method, path }, headers, body);
}

export async function requestPage(path: string, token: string): Promise<IncomingMessage> {
  const form = { "content-type": "application/x-www-form-urlencoded" };
  const login = await sendToListener("POST", "/login", form, new URLSearchParams({ token }).toString());
  const cookies = login.resume().headers["set-cookie"] ?? [];
  return sendToListener("GET", path, { cookie: cookies.map((cookie) => cookie.split(";")[0]).join("; ") });
}

export async function sendAsNode(sent: {
  from: string;
  method: string;
  path: string;
  bearer?: string;
  body?: Json;
  localPort?: number;
}) {
  const { from, method, path, bearer, body, localPort } = sent;
  const headers = bearer === undefined ? {} : { authorization: `Bearer ${bearer}` };
  const toHead = { host: headAddress, port: httpPort, localAddress: from };
  if (!path.startsWith("/node/")) return send({ ...toHead, method, path }, headers, body);
  const tunnel = request({
    ...toHead,
    localPort,
    method: "CONNECT",
    path: "head.provision.invalid:443",
    agent: false,
  }).end();
  const [, plain] = (await once(tunnel, "connect")) as [IncomingMessage, Socket];
  // OpenSSL would check the dates by the real clock, but the head issues certificates by the sandbox's clock.
  const secure = connectTls({ socket: plain, rejectUnauthorized: false });
  // Node's HTTP client refuses a socket with unread bytes, and the head's part of the handshake would be such bytes.
  await once(secure, "secureConnect");
  return send({ ...toHead, method, path, agent: undefined, createConnection: () => secure }, headers, body);
}

/** Returns the status, the Provision-* headers and the body. */
export async function readResponse(response: IncomingMessage): Promise<Record<string, Json>> {
  const text = (await buffer(response)).toString();
  const headers = Object.entries(response.headers).filter(([name]) => name.startsWith("provision-"));
  const type = response.headers["content-type"] ?? "";
  return {
    status: response.statusCode ?? 0,
    ...(headers.length === 0 ? {} : { headers: Object.fromEntries(headers) as Json }),
    ...(type.startsWith("application/problem+json") ? { isProblem: true } : {}),
    ...(type.includes("json") ? { json: JSON.parse(text) as Json } : {}),
    ...(type.includes("version=0.0.4") ? { metrics: parseMetrics(text) } : {}),
  };
}

export type OverlayFile = { path: string; mode: string; text: string };

async function download(from: string, path: string): Promise<Buffer> {
  const response = await sendAsNode({ from, method: "GET", path });
  if (response.statusCode !== 200) throw new Error(`GET ${path}: status ${response.statusCode}`);
  return buffer(response);
}

async function bootScript(from: string, mac: string): Promise<string> {
  return (await download(from, `/boot/${mac.replaceAll(":", "-")}/script.ipxe`)).toString();
}

/** Fetches the program and the initrds of a one-time boot, reports the start, and fetches the answer file as an installer does. */
export async function bootOnce(from: string, mac: string): Promise<Record<string, Json>> {
  const script = await bootScript(from, mac);
  const fetchAll = async (name: string): Promise<string[]> => {
    const urls = script.match(new RegExp(`http://\\S+/once/\\w+/${name}\\b`, "g"));
    if (urls === null) throw new Error(`the boot script has no URL that ends with ${name}:\n${script}`);
    return Array.fromAsync(new Set(urls), async (url) =>
      (await download(from, new URL(url).pathname)).toString(),
    );
  };
  const files = await fetchAll("\\d+");
  await fetchAll("start");
  return { files, answerFiles: await fetchAll("answer") };
}

/** Each boot takes another privileged port, because the last one is still in TIME_WAIT. */
let initrdPort = 600;

/** Fetches what iPXE fetches: the script, then the kernel, the initrd and the overlay that it names. It then fetches the private overlay, as the initrd does. */
export async function boot(from: string, mac: string) {
  const script = await bootScript(from, mac);
  const file = (name: string): Promise<Buffer> => {
    const url = new RegExp(`--name ${name} (\\S+)`).exec(script)?.[1];
    if (url === undefined) throw new Error(`the boot script has no ${name}:\n${script}`);
    return download(from, new URL(url).pathname);
  };
  const kernel = (await file("vmlinuz")).toString();
  const initrd = (await file("initrd.img")).toString();
  const publicFiles = readCpio(await file("overlay.img"));
  const environment = publicFiles.find(({ path }) => path === "provision/boot.env")?.text ?? "";
  const valueOf = (name: string): string => new RegExp(`^${name}='(.*)'$`, "m").exec(environment)?.[1] ?? "";
  initrdPort += 1;
  const response = await sendAsNode({
    from,
    localPort: initrdPort,
    method: "POST",
    path: `${new URL(valueOf("PROVISION_URL")).pathname}/overlay`,
    bearer: valueOf("PROVISION_TOKEN"),
    body: {},
  });
  if (response.statusCode !== 200) throw new Error(`private overlay: status ${response.statusCode}`);
  return { kernel, initrd, files: [...publicFiles, ...readCpio(await buffer(response))] };
}

/** Returns the regular files of concatenated "newc" archives, of which the last may be compressed. */
function readCpio(archive: Buffer): OverlayFile[] {
  const files: OverlayFile[] = [];
  const align = (offset: number): number => Math.ceil(offset / 4) * 4;
  for (let at = 0; at < archive.length;) {
    if (archive[at] === 0) {
      at += 1;
      continue;
    }
    if (archive[at] === 0x1f) return [...files, ...readCpio(gunzipSync(archive.subarray(at)))];
    if (archive.toString("latin1", at, at + 6) !== "070701") throw new Error(`no cpio header at ${at}`);
    const field = (index: number): number =>
      Number.parseInt(archive.toString("latin1", at + 6 + index * 8, at + 14 + index * 8), 16);
    const [mode, size, nameSize] = [field(1), field(6), field(11)];
    const path = archive.toString("utf8", at + 110, at + 109 + nameSize);
    const start = align(at + 110 + nameSize);
    if (mode >> 12 === 8) {
      files.push({
        path,
        mode: (mode & 0o7777).toString(8),
        text: archive.toString("utf8", start, start + size),
      });
    }
    at = align(start + size);
  }
  return files;
}
