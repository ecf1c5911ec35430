import { isUtf8 } from "node:buffer";

/** The content of a node's file: text, which the node receives as UTF-8, or any bytes in Base64. */
export type FileContent = string | { readonly base64: string };

/** Maximum length of a file: characters of text, or bytes of binary content. */
export const maxContentLength = 1_048_576;

/** Returns the content that represents exactly these bytes. Line endings and a byte order mark are preserved. */
export function contentOf(bytes: Uint8Array): FileContent {
  const buffer = Buffer.from(bytes);
  return isUtf8(buffer) && !buffer.includes(0)
    ? buffer.toString("utf8")
    : { base64: buffer.toString("base64") };
}

/** Returns the bytes that the node receives. */
export function contentBytes(content: FileContent): Buffer {
  return typeof content === "string" ? Buffer.from(content) : Buffer.from(content.base64, "base64");
}

/** Returns text as it is, and only the size of binary content. */
export function contentText(content: FileContent): string {
  return typeof content === "string" ? content : `(binary, ${contentBytes(content).length} bytes)`;
}

/** Returns why the content cannot reach a node unchanged, or undefined if it can. */
export function contentError(content: FileContent): string | undefined {
  if (typeof content === "string") {
    if (content.length > maxContentLength) return "must be at most 1 MiB of text";
    return content.isWellFormed() ? undefined : "is not valid Unicode; give binary content as {base64: DATA}";
  }
  if (!isBase64(content.base64)) return "is not valid Base64";
  return contentBytes(content).length > maxContentLength ? "must be at most 1 MiB" : undefined;
}

/** Returns true for padded Base64 (RFC 4648), which may contain line breaks and spaces. */
export function isBase64(text: string): boolean {
  // Decode and encode again to detect invalid characters, because Node's decoder silently skips them.
  return Buffer.from(text, "base64").toString("base64") === text.replaceAll(/\s/g, "");
}
