import type { IncomingMessage, ServerResponse } from "node:http";
import { defaultAdmissionLimits } from "../../boot/admission.ts";
import type { OpenFile } from "./open-file.ts";
import { isSettled, type Representation, select } from "./selection.ts";
import type { Transfers } from "./transfers.ts";

// These functions use node:http directly, for speed. Every response has a Content-Length, because firmware cannot read
// chunked encoding, and uses the length to show its progress.

/** Sends a short text: a script for a loader, or a message for its console. */
export function sendText(
  response: ServerResponse,
  status: number,
  text: string,
  headers: readonly string[] = [],
): void {
  response.writeHead(status, [
    "Content-Type",
    "text/plain; charset=utf-8",
    "Content-Length",
    String(Buffer.byteLength(text)),
    "Cache-Control",
    "no-store",
    ...headers,
  ]);
  // node:http omits the body for a HEAD request.
  response.end(text);
}

export type FileSending = {
  transfers: Transfers;
  nowMs: number;
  /** Replaces the ETag of the file. */
  etag?: string;
  /** Called whenever the socket has accepted a chunk. */
  onProgress?: () => void;
  /** Called when the whole file, or the rest of a resumed download, has been sent. `bytes` is the size of the body. */
  onSent: (bytes: number) => void;
};

/** Responds to a GET or HEAD request for a file, with preconditions and ranges (RFC 9110 sections 13 and 14). Closes the file. */
export function sendFile(
  request: IncomingMessage,
  response: ServerResponse,
  file: OpenFile,
  sending: FileSending,
): void {
  const method = request.method === "HEAD" ? "HEAD" : "GET";
  const { sizeBytes, modifiedAtMs } = file;
  const representation = { sizeBytes, modifiedAtMs, etag: sending.etag ?? file.etag };
  const selection = select(method, request.headers, representation, sending.nowMs);
  const validators = validatorHeaders(representation, sending.nowMs);
  if (selection.status !== 200 && selection.status !== 206) {
    sendWithoutContent(response, selection.status, sizeBytes, validators);
    return file.close();
  }

  const { status, from, to } = selection;
  const range = status === 206 ? ["Content-Range", `bytes ${from}-${to - 1}/${sizeBytes}`] : [];
  writeFileHead(response, status, to - from, [...validators, ...range]);
  // A resumed download, which requests the rest of the file with `bytes=N-`, also completes it.
  const completesFile = status === 200 || (from > 0 && /-\s*$/.test(request.headers.range ?? ""));
  if (method === "GET" && completesFile) response.once("finish", () => sending.onSent(to - from));

  const hasBody = method === "GET" && to > from;
  if (hasBody) return sending.transfers.send(response, file, { from, to, onProgress: sending.onProgress });
  response.end();
  file.close();
}

/** Sends 304 Not Modified, 412 Precondition Failed or 416 Range Not Satisfiable. */
function sendWithoutContent(
  response: ServerResponse,
  status: number,
  sizeBytes: number,
  validators: string[],
): void {
  if (status === 304) {
    response.writeHead(304, validators);
    response.end();
  } else if (status === 416) {
    const text = `the requested range is outside the file, which has ${sizeBytes} bytes\n`;
    sendText(response, 416, text, ["Content-Range", `bytes */${sizeBytes}`]);
  } else {
    const text = "the file has changed since the requested version; download it again in full\n";
    sendText(response, 412, text, validators);
  }
}

/**
 * Sends content that was generated for this request, so it has no validators and supports no ranges. The client may stall
 * for as long as a download slot lasts, because GRUB opens the initrd and the overlay together, and reads the overlay last.
 */
export function sendBytes(
  request: IncomingMessage,
  response: ServerResponse,
  file: Pick<OpenFile, "take" | "close" | "sizeBytes">,
  { transfers, onProgress, onSent }: FileSending,
): void {
  const bytes = file.sizeBytes;
  writeFileHead(response, 200, bytes, ["Accept-Ranges", "none", "Cache-Control", "no-store"]);
  if (request.method === "HEAD" || bytes === 0) {
    response.end();
    return;
  }
  response.once("finish", () => onSent(bytes));
  transfers.send(response, file, {
    from: 0,
    to: bytes,
    patienceMs: defaultAdmissionLimits.slotMs,
    onProgress,
  });
}

function writeFileHead(
  response: ServerResponse,
  status: number,
  bytes: number,
  headers: readonly string[],
): void {
  response.writeHead(status, [
    "Content-Type",
    "application/octet-stream",
    "Content-Length",
    String(bytes),
    ...headers,
  ]);
}

function validatorHeaders(representation: Representation, nowMs: number): string[] {
  const date = new Date(representation.modifiedAtMs).toUTCString();
  const modified = isSettled(representation, nowMs) ? ["Last-Modified", date] : [];
  return ["Accept-Ranges", "bytes", "ETag", representation.etag, ...modified];
}
