import { createHash, randomBytes } from "node:crypto";
import { chmodSync, mkdirSync } from "node:fs";
import { dirname } from "node:path";
import type { CredentialRequest } from "../../common/contract.ts";
import { readJson, replaceFile } from "../lib/files.ts";

/**
 * What the node proves itself with, made by the node itself. `stage` is how far the head is known to have gone along:
 * `made`: nothing is known; `exchanged`: it took the digest for the boot token; `announced`: it knows that the node is up.
 */
export type Credential = { secret: string; stage: "made" | "exchanged" | "announced" };

const stages: ReadonlySet<unknown> = new Set([
  "made",
  "exchanged",
  "announced",
] satisfies Credential["stage"][]);

/**
 * The credential of this boot: the one in the file, when an agent of this boot left one there, or a new one. It has to be
 * in the file (saveCredential) before its digest goes to the head: an agent that dies in between repeats the exchange with
 * the same digest and is not taken for somebody else. The boot token is the key, as /run may outlive a boot (kexec).
 */
export function openCredential(file: string, token: string): Credential {
  return read(file, token) ?? { secret: randomBytes(32).toString("hex"), stage: "made" };
}

/** Replaces the file in one step; nobody but its owner may read it. */
export function saveCredential(file: string, token: string, { secret, stage }: Credential): void {
  savePrivate(file, { boot: digestOf(token), secret, stage });
}

/** Saves a value as JSON that only the owner can read. Other users may enter the directory, because it contains the agent's socket. */
export function savePrivate(file: string, value: object): void {
  const directory = dirname(file);
  mkdirSync(directory, { recursive: true, mode: 0o711 });
  chmodSync(directory, 0o711);
  replaceFile(file, JSON.stringify(value));
}

/** What goes to the head in its place. */
export function credentialRequest(credential: Credential): CredentialRequest {
  return { credentialDigest: digestOf(credential.secret) };
}

function read(file: string, token: string): Credential | undefined {
  const { boot, secret, stage } = (readJson(file) ?? {}) as Record<string, unknown>;
  if (boot !== digestOf(token) || typeof secret !== "string" || !stages.has(stage)) return undefined;
  return { secret, stage: stage as Credential["stage"] };
}

function digestOf(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}
