import { statSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Booting } from "../../boot/create.ts";
import { bootOf, type BootOfDeps, imageOf, nodeOf } from "../../boot/boot-of.ts";
import type { Asker } from "../../boot/boot-script.ts";
import { type Dialect, type OneTimePath, readIdentity, splitSerial } from "../../boot/boot-urls.ts";
import type { NodeInitrds } from "../../boot/node-initrds.ts";
import type { Overlays } from "../../boot/overlays.ts";
import type { Clock } from "../../../base/lib/clock.ts";
import { AppError, errnoOf, httpStatusOf, messageOf } from "../../../base/lib/errors.ts";
import type { Log } from "../../../base/lib/log.ts";
import { ipxeStartScript, loaderFiles, placesOfLoader } from "../../../state/model/arch.ts";
import type { Record as RecordEvent, Subject } from "../../../state/model/boot-event.ts";
import { type BootIdentity, nodeOfIdentity, subjectOf } from "../../../state/model/boot-identity.ts";
import type { ImageCatalog, ImageVersion } from "../../../state/model/image.ts";
import type { ClusterNode } from "../../../state/model/node.ts";
import { cacheName, type RackCache } from "../../../state/model/rack-cache.ts";
import { clientAddress } from "../client-address.ts";
import { type FileSending, sendBytes, sendFile, sendText } from "./boot-response.ts";
import { type BootTarget, readBootTarget } from "./boot-target.ts";
import { type CacheOriginDeps, sendToCache } from "./cache-origin.ts";
import type { FileCache } from "./file-cache.ts";
import { memoryFile } from "./open-file.ts";
import type { ScriptBatch } from "./script-batch.ts";
import type { Transfers } from "./transfers.ts";

export type BootHandlerDeps = BootOfDeps &
  Booting & {
    catalog: Pick<ImageCatalog, "find">;
    caches: CacheOriginDeps["caches"] & { configured: (node: ClusterNode) => RackCache | undefined };
    record: RecordEvent;
    clock: Clock;
    log: Log;
    /** Returns the directories that may hold a boot loader, in search order. */
    loaderPlaces: (file: string) => readonly string[];
    files: FileCache;
    scripts: ScriptBatch;
    transfers: Transfers;
    /** True for a connection beyond those that are served. */
    isExcess: (request: IncomingMessage) => boolean;
    /** The response to such a request. It names the limit. */
    excessText: string;
    overlays: Pick<Overlays, "forLoader">;
    initrds: Pick<NodeInitrds, "pathOf" | "pathById" | "cached">;
  };

/** Handles a boot request. Returns false if the path belongs to another handler. */
export type BootHandler = (request: IncomingMessage, response: ServerResponse) => boolean;

type Step = "loader" | "kernel" | "initrd" | "overlay" | "image";

/** A request as the routes see it. */
type Exchange = { request: IncomingMessage; response: ServerResponse };

/**
 * Serves the files that firmware and loaders fetch. It bypasses Express, which would cost more than the responses do.
 * A machine is identified by the path. Except for loaders, its source address must be the node's:
 *
 *     /boot/MACHINE/loader/FILE             a boot loader, for UEFI HTTP Boot
 *     /boot/MACHINE/script.{ipxe,grub}      begins a boot
 *     /grub/grub.cfg                        what a GRUB looks for, there and beside its loader
 *     /boot/MACHINE/NUMBER/overlay
 *     /boot/MACHINE/NUMBER/IMAGE/VERSION/{kernel,initrd}
 *     /boot/MACHINE/NUMBER/IMAGE/VERSION/overlay    after a kernel and an initrd from a rack cache
 *     /boot/MACHINE/IMAGE/VERSION/root.squashfs
 *     /boot/MACHINE/once/ID/FILE            the files of a one-time boot
 *     /boot/once/ID/answer
 *     /images/…                             for rack caches
 */
export function bootHandler(deps: BootHandlerDeps): BootHandler {
  return (request, response) => {
    const target = readBootTarget(request.url ?? "");
    if (target === undefined) return false;
    const exchange = { request, response };
    try {
      const answering = answer(deps, exchange, target);
      answering?.catch((error: unknown) => fail(deps, exchange, error));
    } catch (error) {
      fail(deps, exchange, error);
    }
    return true;
  };
}

function answer(deps: BootHandlerDeps, exchange: Exchange, target: BootTarget): Promise<void> | undefined {
  const { request, response } = exchange;
  const { method } = request;
  if (method !== "GET" && method !== "HEAD") {
    sendText(response, 405, "only GET and HEAD are allowed\n", ["allow", "GET, HEAD", "connection", "close"]);
    return undefined;
  }
  if (hasBody(request)) {
    sendText(response, 413, "the request must not have a body\n", ["connection", "close"]);
    return undefined;
  }
  if (deps.isExcess(request)) {
    putOff(deps, exchange, target);
    return undefined;
  }
  switch (target.kind) {
    case "script": {
      sendScript(deps, exchange, target);
      return undefined;
    }
    case "grub-config": {
      sendText(response, 200, deps.bootScripts.grubConfig(target.machine, askerOf(request, "grub")));
      return undefined;
    }
    case "loader": {
      return sendLoader(deps, exchange, target);
    }
    case "overlay": {
      return sendOverlay(deps, exchange, target);
    }
    case "image-file": {
      return sendImageFile(deps, exchange, target);
    }
    case "one-time": {
      return sendOneTimeFile(deps, exchange, target.path);
    }
    case "for-cache": {
      return sendToCache(deps, request, response, target.path);
    }
    case "malformed": {
      throw new AppError(
        "invalid",
        `invalid path ${request.url}: "%" must be followed by two hexadecimal digits`,
      );
    }
    default: {
      throw new AppError("not-found", `${request.url} not found`);
    }
  }
}

function sendScript(
  deps: BootHandlerDeps,
  exchange: Exchange,
  target: Extract<BootTarget, { kind: "script" }>,
): void {
  const { request, response } = exchange;
  const { bootScripts, scripts } = deps;
  const machine = machineOf(target.machine);
  const asker = askerOf(request, target.dialect);
  const address = clientAddress(request);
  scripts.add({
    response,
    render: () =>
      request.method === "HEAD"
        ? bootScripts.peek(machine, asker)
        : bootScripts.beginBoot(machine, address, asker),
    onError: (error) => fail(deps, exchange, error),
  });
}

/**
 * Handles a request over the connection limit. An error would drop a loader to its shell, so a script request gets a
 * script that waits and retries.
 */
function putOff(deps: BootHandlerDeps, { request, response }: Exchange, target: BootTarget): void {
  if (target.kind === "script") {
    sendText(
      response,
      200,
      deps.bootScripts.putOff(machineOf(target.machine), askerOf(request, target.dialect)),
      ["connection", "close"],
    );
    return;
  }
  const headers = ["retry-after", "5", "connection", "close"];
  sendText(response, 503, `${deps.excessText}\n`, headers);
}

async function sendLoader(
  deps: BootHandlerDeps,
  { request, response }: Exchange,
  target: { machine: string; file: string },
): Promise<void> {
  const { file } = target;
  const machine = machineOf(target.machine);
  if (file === ipxeStartScript) return await sendStartScript(deps, { request, response });
  const node = nodeOfIdentity(machine, deps.directory);
  const subject = subjectOf(machine.mac, node);
  // Loaders are public, but a download by another client is not a step of the node's boot.
  const isOwn =
    node === undefined || deps.access.isNode(node, { address: clientAddress(request), mac: machine.mac });
  if (!loaderFiles().includes(file)) throw new AppError("not-found", `unknown boot loader ${file}`);
  const sending = sendingOf(deps, subject, "loader", file);
  const opened = await openLoader(deps, file).catch((error: unknown) => {
    throw missing(deps, subject, "loader", `the boot loader ${file} ${faultOf(error)}`);
  });
  sendFile(request, response, opened, isOwn ? sending : { ...sending, onSent: () => undefined });
}

/** Sends the administrator's `autoexec.ipxe`, or else the head's. */
async function sendStartScript(deps: BootHandlerDeps, { request, response }: Exchange): Promise<void> {
  const own = await openLoader(deps, ipxeStartScript).catch((error: unknown) => {
    if (errnoOf(error) !== "ENOENT") throw error;
  });
  if (own === undefined) sendText(response, 200, deps.bootScripts.ipxeStart(askerOf(request, "ipxe").family));
  else
    sendFile(request, response, own, {
      transfers: deps.transfers,
      nowMs: deps.clock.nowMs(),
      onSent: () => undefined,
    });
}

async function openLoader(
  { files, loaderPlaces }: BootHandlerDeps,
  file: string,
): ReturnType<BootHandlerDeps["files"]["open"]> {
  const paths = placesOfLoader(file, loaderPlaces(file)).map((place) => `${place.directory}/${place.file}`);
  for (const path of paths.slice(0, -1)) {
    try {
      return await files.open(path);
    } catch (error) {
      if (errnoOf(error) !== "ENOENT") throw error;
    }
  }
  return await files.open(paths.at(-1) ?? "");
}

async function sendImageFile(
  deps: BootHandlerDeps,
  { request, response }: Exchange,
  target: Extract<BootTarget, { kind: "image-file" }>,
): Promise<void> {
  const asked = { machine: machineOf(target.machine), address: clientAddress(request), file: target.file };
  const { subject, node } =
    target.nonce === undefined ? nodeOf(deps, asked) : bootOf(deps, asked, target.nonce);
  const step = target.file;
  const image = storedImage(deps, subject, target);
  const stored = step === "image" ? (image.squashfs ?? image.root) : image[step];
  const file = step === "initrd" ? await deps.initrds.pathOf(node, image) : stored;
  const { bootPlans, bootQueue } = deps;
  const isPrefetch = step === "image" && bootPlans.hasStarted(node);
  if (isPrefetch && !deps.transfers.admitPrefetch(response)) {
    sendText(response, 503, "other nodes are downloading root files\n", ["retry-after", "5"]);
    return;
  }
  const sending = sendingOf(deps, subject, step, target.image);
  const opened = await deps.files.open(file).catch((error: unknown) => {
    throw missing(deps, subject, step, `${file} ${faultOf(error)}`);
  });
  if (isPrefetch) {
    // This download is no step of a boot, so it records no event and takes no download slot.
    sendFile(request, response, opened, { ...sending, onSent: () => undefined });
    return;
  }
  if (request.method === "GET") bootQueue.begins(node, step);
  sendFile(request, response, opened, {
    ...sending,
    onProgress: () => bootQueue.progress(node),
    onSent: (bytes) => {
      sending.onSent(bytes);
      bootQueue.loaded(node, step);
    },
  });
}

async function sendOneTimeFile(
  { oneTimeBoots, files, transfers, clock }: BootHandlerDeps,
  { request, response }: Exchange,
  path: OneTimePath,
): Promise<void> {
  const file = await oneTimeBoots.open(path, clientAddress(request), request.method === "HEAD");
  if ("text" in file) return sendText(response, 200, file.text);
  const opened = await files.open(file.path).catch((error: unknown) => {
    throw new AppError("not-found", `this file of the one-time boot ${faultOf(error)}`);
  });
  sendFile(request, response, opened, { ...file, transfers, nowMs: clock.nowMs() });
}

function storedImage(
  deps: BootHandlerDeps,
  subject: Subject,
  { image, file }: Pick<Extract<BootTarget, { kind: "image-file" }>, "image" | "file">,
): ImageVersion {
  try {
    return imageOf(deps.catalog, image);
  } catch (error) {
    deps.record({
      kind: "refused",
      ...subject,
      atMs: deps.clock.nowMs(),
      step: file,
      message: messageOf(error),
    });
    throw error;
  }
}

async function sendOverlay(
  deps: BootHandlerDeps,
  { request, response }: Exchange,
  target: Extract<BootTarget, { kind: "overlay" }>,
): Promise<void> {
  const { bootQueue } = deps;
  const { nonce } = target;
  const address = clientAddress(request);
  const { subject, node } = bootOf(
    deps,
    { machine: machineOf(target.machine), address, file: "overlay" },
    nonce,
  );
  if (target.cached !== undefined && request.method === "GET")
    recordCached(deps, subject, node, target.cached);
  const sending = sendingOf(deps, subject, "overlay", "overlay");
  const bearer = request.headers.authorization?.replace(/^Bearer /, "");
  const archive = await deps.overlays.forLoader(node, { bootId: nonce, address, bearer });
  const onProgress = (): void => bootQueue.progress(node);
  const onSent = (bytes: number): void => {
    sending.onSent(bytes);
    bootQueue.loaded(node, "overlay");
  };
  sendBytes(request, response, memoryFile(archive), { ...sending, onProgress, onSent });
}

/** Records the downloads from a rack cache, which the head does not see. They determine which image version the node runs. */
function recordCached(deps: BootHandlerDeps, subject: Subject, node: ClusterNode, reference: string): void {
  const image = storedImage(deps, subject, { image: reference, file: "kernel" });
  const cache = deps.caches.configured(node);
  if (cache === undefined) throw new AppError("not-found", "the network of this node has no cache");
  for (const kind of ["kernel", "initrd"] as const) {
    const small = kind === "initrd" ? deps.initrds.cached(node) : undefined;
    const bytes = small?.bytes ?? statSync(image[kind]).size;
    const transfer = { file: reference, bytes, durationMs: 0, via: "http", cache: cacheName(cache) } as const;
    deps.record({ kind, ...subject, atMs: deps.clock.nowMs(), ...transfer });
  }
}

/** Records a transfer once all of it has gone out. A HEAD, a part and a broken connection are none. */
function sendingOf(deps: BootHandlerDeps, subject: Subject, step: Step, file: string): FileSending {
  const startedMs = performance.now();
  return {
    transfers: deps.transfers,
    nowMs: deps.clock.nowMs(),
    onSent: (bytes) => {
      const durationMs = Math.round(performance.now() - startedMs);
      deps.record({
        kind: step,
        ...subject,
        atMs: deps.clock.nowMs(),
        file,
        bytes,
        durationMs,
        via: "http",
      });
    },
  };
}

function missing(deps: BootHandlerDeps, subject: Subject, step: Step, message: string): AppError {
  deps.record({ kind: "refused", ...subject, atMs: deps.clock.nowMs(), step, message });
  return new AppError("not-found", message, { hint: "provision doctor" });
}

/** Plain text, which firmware and loaders may show. */
function fail(deps: BootHandlerDeps, { request, response }: Exchange, error: unknown): void {
  if (!(error instanceof AppError)) {
    const stack = error instanceof Error ? error.stack : String(error);
    deps.log.error({ error: stack, path: request.url }, "request failed");
  }
  if (response.headersSent) {
    response.destroy();
    return;
  }
  const status = error instanceof AppError ? httpStatusOf[error.code] : 500;
  const text = error instanceof AppError ? error.message : `internal error: ${messageOf(error)}`;
  const hint = error instanceof AppError && error.hint !== undefined ? ` (on the head: ${error.hint})` : "";
  sendText(response, status, `${text}${hint}\n`);
}

/** Of IPv6 the head has a listener of its own: its connections' addresses are no IPv4 addresses in disguise. */
function askerOf({ socket, url = "" }: IncomingMessage, dialect: Dialect): Asker {
  return {
    dialect,
    via: "http",
    family: socket.localFamily === "IPv6" ? "ipv6" : "ipv4",
    serial: splitSerial(url).serial,
  };
}

/** `request.headers` is made only when asked for, and a script needs nothing else of it. */
function hasBody({ rawHeaders }: IncomingMessage): boolean {
  return rawHeaders.some((name, at) => {
    if (at % 2 === 1 || (name.length !== 14 && name.length !== 17)) return false;
    const lower = name.toLowerCase();
    return lower === "transfer-encoding" || (lower === "content-length" && Number(rawHeaders[at + 1]) > 0);
  });
}

/** Who asks, by the path. @throws AppError "invalid" for what is no MAC address */
function machineOf(segment: string): BootIdentity {
  const machine = readIdentity(segment);
  if (machine === undefined) throw new AppError("invalid", `${JSON.stringify(segment)} is not a MAC address`);
  return machine;
}

/** What is said of a file that could not be opened. */
function faultOf(error: unknown): string {
  const errno = errnoOf(error);
  return errno === "ENOENT" ? "is missing" : `cannot be read (${errno ?? messageOf(error)})`;
}
