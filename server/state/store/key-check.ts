import { createPrivateKey, X509Certificate } from "node:crypto";
import type { DatabaseSync } from "node:sqlite";
import type { Authority, KeptKeys } from "../model/trust.ts";
import { hasTable } from "./backups/contents.ts";

const secretKey = /^[0-9a-f]{64}$/;

/**
 * Returns an error text if one of the cluster's keys is invalid, or is missing although stored data depends on it. Without this check the
 * head would silently generate a new key, and nodes would no longer recognize their disks or each other.
 */
export function keyDamage(raw: DatabaseSync): string | undefined {
  const rows = raw.prepare("SELECT key, value FROM settings").all();
  const stored = new Map(rows.map((row) => [row["key"], String(row["value"])]));
  const hasRows = (table: string): boolean =>
    hasTable(raw, table) && raw.prepare(`SELECT 1 FROM ${table}`).get() !== undefined;
  const keys = [
    {
      name: "the head's key",
      text: stored.get("head-key"),
      isUsed: stored.has("cluster-authority") || hasRows("node_secrets"),
      isValid: (text: string) => secretKey.test(text),
    },
    {
      name: "the certificate authority",
      text: stored.get("cluster-authority"),
      isUsed: stored.has("cluster-keys") || stored.has("cluster-head") || hasRows("member_keys"),
      isValid: isAuthority,
    },
    // The gossip key may be missing, because the head can generate a new one and the agents accept it.
    { name: "the gossip key", text: stored.get("cluster-keys"), isUsed: false, isValid: isKeyList },
  ];
  for (const { name, text, isUsed, isValid } of keys) {
    if (text === undefined && isUsed) return `${name} is missing`;
    if (text !== undefined && !passes(isValid, text)) return `${name} is invalid`;
  }
  return undefined;
}

function passes(isValid: (text: string) => boolean, text: string): boolean {
  try {
    return isValid(text);
  } catch {
    return false;
  }
}

function isAuthority(text: string): boolean {
  const { certificate, key } = JSON.parse(text) as Authority;
  const parsed = new X509Certificate(certificate);
  return parsed.checkPrivateKey(createPrivateKey(key)) && parsed.verify(parsed.publicKey);
}

function isKeyList(text: string): boolean {
  const { keys, members, next } = JSON.parse(text) as KeptKeys;
  return (
    typeof members === "string" && [...keys, ...(next ? [next] : [])].every(({ key }) => secretKey.test(key))
  );
}
