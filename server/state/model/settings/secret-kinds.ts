import type { FileContent } from "./file-content.ts";

/** A file is of a kind if one of the patterns matches. `base64` applies to binary files, and `onlyAt` restricts `text` to some paths. */
const kinds: readonly { kind: string; path?: RegExp; text?: RegExp; onlyAt?: RegExp; base64?: RegExp }[] = [
  {
    kind: "a private key",
    text: /^(?:-----BEGIN [A-Z ]*PRIVATE KEY(?: BLOCK)?-----|AGE-SECRET-KEY-1|PrivateKey *= *[\w+/]{43}=)/m,
  },
  // A key inside YAML, JSON or a script counts only with its body, because a script may also search for the first line.
  { kind: "a private key", text: /-----BEGIN [A-Z ]*PRIVATE KEY-----(?:\s|\\[nr]){1,200}[\w+/]{40}/ },
  // A keytab starts with the bytes 5 and 2, and the 32-bit length of its first entry.
  { kind: "Kerberos keys", path: /\.keytab$/, base64: /^BQIAA/ },
  { kind: "a key of MUNGE or Slurm", path: /(?:^|\/)(?:munge\.key|slurm\.key|slurm\.jwks|jwt_hs256\.key)$/ },
  { kind: "a key of Ceph", text: /^[ \t]*key *= *AQ[\w+/]{36}==/m },
  { kind: "password hashes", text: /^[\w.-]+:!{0,2}\$(?:[1567y]|2[aby]|apr1)\$[^\s:]{16}/m },
  {
    kind: "a password",
    path: /ldap\.secret$/,
    text: /^[ \t]*(?:ldap_default_authtok *=|bindpw[ \t]|StoragePass *=)[ \t]*[^\s$]/im,
  },
  // These formats are so plain that a manual can have the same text, so the name of the file must agree.
  { kind: "a password", onlyAt: /(?:^|\/)\.?netrc$/, text: /^(?![ \t]*#)(?:.*[ \t])?password[ \t]+\S/m },
  { kind: "a password", onlyAt: /(?:^|\/)\.?pgpass$/, text: /^(?!#)(?:[^:\n]*:){4}\S/m },
  { kind: "a password", onlyAt: /(?:^|\/)\.git-credentials$/, text: /:\/\/[^\s/]+@/ },
  // These are the files of the AWS CLI, rclone and s3cmd, of gcloud, and of kubectl.
  { kind: "cloud credentials", text: /^[ \t]*(?:aws_)?secret_(?:access_)?key[ \t]*=[ \t]*[\w+/]{40}\s*?$/m },
  { kind: "cloud credentials", text: /"refresh_token": *"1\/\/[\w-]{20}/ },
  { kind: "a private key", text: /^[ \t]*client-key-data: *LS0tLS1CRUdJTi/m },
];

/** Returns what a file holds if its path or content is that of a well-known secret, such as "a private key". */
export function secretKindOf(file: string, content: FileContent): string | undefined {
  if (content === "") return undefined;
  const readable = textOf(content);
  return kinds.find(
    ({ path, text, onlyAt, base64 }) =>
      path?.test(file) === true ||
      (onlyAt?.test(file) !== false && text?.test(readable) === true) ||
      (typeof content === "object" && base64?.test(content.base64) === true),
  )?.kind;
}

function countCredentials(text: string): number {
  return (
    text.match(/(?:pass(?:word|wd)?|secret|token|key)["']?[ \t]*[=:]|\bBearer |:\/\/[^\s/]*@/gi)?.length ?? 0
  );
}

/** Returns true if a text looks as if it had a password. This is only a guess, for a file whose permissions suggest the same. */
export function mayHoldCredential(text: string): boolean {
  return countCredentials(text) > 0;
}

/** Like `mayHoldCredential`, for the update of a public file. What that has already is no password, such as `passwd:` in nsswitch.conf. */
export function mayAddCredential(before: string, after: string): boolean {
  return countCredentials(after) > countCredentials(before);
}

/** A single character in another encoding makes a text binary. A program, which may contain sample keys, has no text. */
function textOf(content: FileContent): string {
  const text = typeof content === "string" ? content : Buffer.from(content.base64, "base64").toString();
  return text.includes("\0") && typeof content === "object" ? "" : text.replace(/^\uFEFF/, "");
}

/** The fields of a file that show whether it is private. */
type Evidence = {
  secret?: boolean | undefined;
  mode?: string | undefined;
  content?: FileContent | undefined;
};

/**
 * Returns true if a file is private: it is marked as secret, its stated mode keeps other users out, or it holds a well-known secret.
 * `secret: false` overrides the other two. No command shows, exports or copies a private file unless secrets are requested.
 */
export function isPrivateFile(path: string, { secret, mode, content }: Evidence): boolean {
  if (secret !== undefined) return secret;
  if (mode !== undefined && !/[4-7]$/.test(mode)) return true;
  return content !== undefined && secretKindOf(path, content) !== undefined;
}

/** Returns true if a file with this name is a well-known secret, whatever its content. */
export function isSecretName(file: string): boolean {
  return kinds.some(({ path }) => path?.test(file) === true);
}

/** Returns a text that is equal for two copies of a secret. It is undefined for content so short that it could be equal by chance. */
export function copyKeyOf(content: FileContent): string | undefined {
  const text = (typeof content === "string" ? content : content.base64).trim();
  return text.length < 6 ? undefined : text;
}
