import { AppError, orUndefined } from "./errors.ts";

/** The encoding for the first two bytes of each byte order mark. */
const marks = new Map([
  ["efbb", "utf-8"],
  ["fffe", "utf-16le"],
  ["feff", "utf-16be"],
]);

type DecodeOptions = {
  /** The encoding of a file without a byte order mark. */
  encoding?: string | undefined;
  /** If false, invalid bytes become U+FFFD. */
  fatal?: boolean;
  hint?: string;
};

/** Decodes a text file, and converts all line endings to LF. @throws AppError("invalid") if the bytes are not text in that encoding */
export function decodeText(
  bytes: Uint8Array,
  file: string,
  { encoding = "utf-8", fatal = true, hint = "save it as UTF-8" }: DecodeOptions = {},
): string {
  const decoder = new TextDecoder(marks.get(Buffer.from(bytes.subarray(0, 2)).toString("hex")) ?? encoding, {
    fatal,
  });
  const text = orUndefined(() => decoder.decode(bytes));
  if (text === undefined || text.includes("\0")) {
    const [valid = ""] = new TextDecoder(decoder.encoding)
      .decode(bytes)
      .replaceAll("\0", "\uFFFD")
      .split("\uFFFD", 1);
    const message = `${file} is not a text file in ${decoder.encoding.toUpperCase()}`;
    throw new AppError("invalid", `${message} (line ${valid.split(/\r\n?|\n/).length})`, { hint });
  }
  // Concatenated files have a byte order mark at the start of each part.
  return text.replaceAll(/\r\r\n|\r\n?/g, "\n").replaceAll(/^\uFEFF+/gm, "");
}

/** Decodes a YAML file that a head keeps. Invalid bytes in a comment must not stop its start, a restore or a scheduled build. */
export function decodeStoredYaml(bytes: Uint8Array, file: string): string {
  const withoutComments = Buffer.from(bytes)
    .toString()
    .replaceAll(/(?:^|\s)#.*/gm, "");
  return decodeText(bytes, file, { fatal: withoutComments.includes("\uFFFD") });
}
