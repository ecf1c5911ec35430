// The members have a certificate authority of their own, so that no node's certificate is valid here. The certificates
// never expire: the roster decides who is a member, and a wrong clock must not stop the cluster.
import { createHash, createPublicKey, generateKeyPairSync, type KeyObject } from "node:crypto";
import { readFileSync } from "node:fs";
import { stateArea } from "../state/store/head-areas.ts";
import { claim } from "../base/os/ownership.ts";
import type { Authority } from "../state/model/trust.ts";
import { replaceFile } from "../base/os/files.ts";
import { certifyMachine, makeAuthority } from "../nodes/trust/authority.ts";
import { generateDataKey } from "./cipher.ts";
import { memberFiles, type RosterMember } from "./membership.ts";

/** Only heads have this; the witness does not. */
export type HeadSecrets = { authorityKey: string; dataKey: string };

/** The data that a head gives to a new member. */
export type Credentials = { authority: string; certificate: string; secrets?: HeadSecrets | undefined };

/** The options of `node:tls` for the members' connections, in both directions. */
export type MemberTls = { ca: string; cert: string; key: string };

export function generateMemberKey(): string {
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "prime256v1" });
  return privateKey.export({ type: "pkcs8", format: "pem" });
}

export function publicKeyOf(privateKey: string): string {
  return createPublicKey(privateKey).export({ type: "spki", format: "pem" });
}

/** Returns the ID of the member that has this key: the first 128 bits of its SHA-256 digest. */
export function memberIdOf(publicKey: string | KeyObject): string {
  const key = typeof publicKey === "string" ? createPublicKey(publicKey) : publicKey;
  const der = key.export({ type: "spki", format: "der" });
  return createHash("sha256").update(der).digest("hex").slice(0, 32);
}

/** The authority and the data key of a cluster. */
export type Issuer = { authority: Authority; dataKey: string };

export function generateIssuer(): Issuer {
  return { authority: makeAuthority(), dataKey: generateDataKey() };
}

export function readIssuer(stateDirectory: string): Issuer {
  const files = memberFiles(stateDirectory);
  return {
    authority: {
      certificate: readFileSync(files.authority, "utf8"),
      key: readFileSync(files.authorityKey, "utf8"),
    },
    dataKey: readDataKey(stateDirectory),
  };
}

export function issueCredentials(
  { authority, dataKey }: Issuer,
  member: Pick<RosterMember, "name" | "role" | "address">,
  publicKey: string,
): Credentials {
  return {
    authority: authority.certificate,
    certificate: certifyMachine(member, publicKey, authority),
    secrets: member.role === "head" ? { authorityKey: authority.key, dataKey } : undefined,
  };
}

export function writeCredentials(stateDirectory: string, key: string, credentials: Credentials): void {
  const files = memberFiles(stateDirectory);
  const { authority, certificate, secrets } = credentials;
  const mode = 0o600;
  claim(stateArea(files.directory));
  replaceFile(files.key, key, { mode });
  replaceFile(files.authority, authority, { mode });
  replaceFile(files.certificate, certificate, { mode });
  if (secrets === undefined) return;
  replaceFile(files.authorityKey, secrets.authorityKey, { mode });
  replaceFile(files.dataKey, secrets.dataKey, { mode });
}

export function readMemberTls(stateDirectory: string): MemberTls {
  const { authority, certificate, key } = memberFiles(stateDirectory);
  return {
    ca: readFileSync(authority, "utf8"),
    cert: readFileSync(certificate, "utf8"),
    key: readFileSync(key, "utf8"),
  };
}

/** Returns the key for `Cipher`. A witness has none. */
export function readDataKey(stateDirectory: string): string {
  return readFileSync(memberFiles(stateDirectory).dataKey, "utf8");
}
