import { formatAge } from "../../../common/time.ts";
import type { ClusterNode } from "./node.ts";
import type { ProgramFormat } from "./program-format.ts";
import type { OneTimeBootResponse } from "./responses/one-time-boots.ts";

/** A file that a client has uploaded. The head stores it under its digest, and only shows the name. */
export type UploadedFile = { name: string; sha256: string };

/** An order to boot a node once from something other than its image. It is kept after its end, until the next order replaces it. */
export type OneTimeOrder = Omit<OneTimeBootResponse, "node"> & {
  /** The URLs of the order's files contain this random ID. */
  id: string;
  format: ProgramFormat;
  arguments: readonly string[];
  /** The result of `identifiersOf` at the time of the order. */
  identifiers: readonly string[];
};

/** The head serves the files of an order for this long after its start, and keeps an upload that no order uses for as long. */
export const oneTimeFilesMs = 3_600_000;

const pendingMs = 24 * 3_600_000;

/** Returns an order as it stands at a time. It fails after a day, so that a later crash of the node cannot start an installer. */
export function withExpiry(order: OneTimeOrder, nowMs: number): OneTimeOrder {
  const { state, orderedAtMs } = order;
  if (state !== "pending" || Math.abs(nowMs - orderedAtMs) < pendingMs) return order;
  const error = "the node did not boot it within a day";
  return { ...order, state: "failed", finishedAtMs: Math.min(orderedAtMs + pendingMs, nowMs), error };
}

/** Returns true while the node may fetch the files of the order. Setting the clock back does not prolong that time. */
export function hasFiles(order: OneTimeOrder, nowMs: number): boolean {
  const { state, startedAtMs = 0 } = withExpiry(order, nowMs);
  return state === "pending" || (state === "started" && Math.abs(nowMs - startedAtMs) < oneTimeFilesMs);
}

/** Returns the values that tie an order to one machine. If a node loses one of them, an installer could erase another machine's disks. */
export function identifiersOf({
  name,
  ip,
  macs,
  uuid,
  serial,
  relayPort,
  clientIds = [],
}: ClusterNode): string[] {
  return [name, ip, ...macs, uuid, serial, relayPort, ...clientIds].filter((each) => each !== undefined);
}

/** Returns an order without its ID and its arguments, which may contain secrets. */
export function oneTimeBootResponse(node: ClusterNode, order: OneTimeOrder): OneTimeBootResponse {
  const { id: _id, format: _format, arguments: _arguments, identifiers: _identifiers, ...shown } = order;
  return { node: node.name, ...shown };
}

/** Describes the state of an order, without the name of its program. */
export function oneTimeStateText(order: Omit<OneTimeBootResponse, "node">, nowMs: number): string {
  const { state, orderedAtMs, by, startedAtMs = 0, finishedAtMs = 0, error } = order;
  switch (state) {
    case "pending":
      return `ordered ${formatAge(orderedAtMs, nowMs)} by ${by}; starts at the next network boot`;
    case "started":
      return `started ${formatAge(startedAtMs, nowMs)}`;
    case "ended":
      return `started ${formatAge(startedAtMs, nowMs)}; the node booted again ${formatAge(finishedAtMs, nowMs)}`;
    case "failed":
      return `failed ${formatAge(finishedAtMs, nowMs)}: ${error}`;
  }
}
