import type { Reason } from "../../../base/lib/errors.ts";
import type { FileContent } from "../../model/settings/file-content.ts";

/** Marks an error that only means that this checkout lacks a file's content, as a checkout without secrets does. */
export const contentUnavailable: Reason = { code: "content-unavailable" };

/** `isUnavailable` is true if the file stands in for content that another checkout may have. */
type ContentError = { message: string; line?: number; isUnavailable: boolean };

const encryptions: Readonly<Record<string, RegExp>> = {
  "git-crypt": /^\p{Cc}GITCRYPT\p{Cc}/u,
  "ansible-vault": /^\$ANSIBLE_VAULT;\d/,
  // Every format of sops has this encrypted checksum.
  sops: /mac"? *[:=] *"?ENC\[AES256_GCM,data:/,
  age: /^(?:age-encryption\.org\/v1\n|-----BEGIN AGE ENCRYPTED FILE-----)/,
  GnuPG: /^-----BEGIN PGP MESSAGE-----/,
  OpenSSL: /^(?:Salted__|U2FsdGVkX1)/,
};

/** Returns the program that has encrypted a file. */
export function encryptionOf(bytes: Buffer): string | undefined {
  const text = bytes.toString("latin1");
  return Object.entries(encryptions).find(([, pattern]) => pattern.test(text))?.[0];
}

/** Returns why a file of a checkout is not what its author wrote. The message never quotes the file. */
export function contentError(name: string, bytes: Buffer, mayBeEncrypted = false): ContentError | undefined {
  const text = bytes.toString("latin1");
  if (text.startsWith("version https://git-lfs.github.com/spec/"))
    return {
      message: `${name} is a Git LFS pointer and not the file itself; run git lfs pull`,
      isUnavailable: true,
    };
  const program = mayBeEncrypted ? undefined : encryptionOf(bytes);
  if (program !== undefined)
    return { message: `${name} is still encrypted by ${program}; decrypt it first`, isUnavailable: true };
  const start = text.search(/^<{7} /m);
  const rest = start === -1 || text.includes("\0") ? "" : text.slice(start);
  if (!/^>{7} /m.test(rest)) return undefined;
  const line = text.slice(0, start).split("\n").length;
  return {
    message: `${name}:${line} has the markers of an unresolved merge conflict`,
    line,
    isUnavailable: false,
  };
}

/** Returns why the file `name` of a checkout may not work at `path` on a node. */
export function contentWarning(name: string, path: string, content: FileContent): string | undefined {
  if (typeof content !== "string") return undefined;
  if (name.endsWith(".hbs"))
    return "from installs this file without rendering it; if it is a template, put it in the directory templates and use the field template";
  if (content.startsWith("\uFEFF#!"))
    return "a node cannot run this script, because it starts with a byte order mark";
  if (/^#![^\n]*\r\n/.test(content)) return "a node cannot run this script, because its lines end in CRLF";
  // PAM, for one, refuses all logins then. Files elsewhere are often data, in which both are harmless.
  if (!path.startsWith("/etc/") || !/^\uFEFF|\r\n/.test(content)) return undefined;
  const flaw = content.startsWith("\uFEFF") ? "starts with a byte order mark" : "has lines that end in CRLF";
  return `this file ${flaw}, which many programs do not accept in their configuration`;
}
