import { isUtf8 } from "node:buffer";
import { AppError } from "./errors.ts";

/** The encoding for the first two bytes of each byte order mark. */
const marks = new Map([
  ["efbb", "utf-8"],
  ["fffe", "utf-16le"],
  ["feff", "utf-16be"],
]);

/** A decoder puts this character in the place of the bytes that it cannot decode. */
export const undecodable = "\uFFFD";

/**
 * Decodes a text file, and converts all line endings to LF. A byte order mark takes precedence over `encoding`.
 * The caller must refuse an `undecodable` in a value that it uses. @throws AppError("invalid") for a binary file
 */
export function decodeLeniently(bytes: Uint8Array, file: string, encoding = "utf-8"): string {
  const decoder = new TextDecoder(marks.get(Buffer.from(bytes.subarray(0, 2)).toString("hex")) ?? encoding);
  const text = decoder.decode(bytes);
  if (text.includes("\0"))
    throw new AppError("invalid", `${file} is not a text file in ${decoder.encoding.toUpperCase()}`, {
      hint: "save it as UTF-8",
    });
  // Concatenated files have a byte order mark at the start of each part.
  return text.replaceAll(/\r\r\n|\r\n?/g, "\n").replaceAll(/^\uFEFF+/gm, "");
}

/**
 * Decodes a text file whose values must be intact. `usedPart` removes what has no effect, such as comments, and keeps the line breaks.
 * @throws AppError("invalid")
 */
export function decodeText(
  bytes: Uint8Array,
  file: string,
  usedPart = (text: string): string => text,
): string {
  const text = decodeLeniently(bytes, file);
  // A valid file can have the replacement character as a character of its own.
  if (isUtf8(bytes)) return text;
  const index = usedPart(text)
    .split("\n")
    .findIndex((line) => line.includes(undecodable));
  if (index === -1) return text;
  throw new AppError("invalid", `${file} has a value whose encoding is not UTF-8 (line ${index + 1})`, {
    hint: "save the file as UTF-8",
  });
}

/** Removes the comments of a format in which a `#` at the start of a word begins one. */
export function withoutComments(text: string): string {
  return text.replaceAll(/(?<=^|\s)#.*/gm, "");
}
