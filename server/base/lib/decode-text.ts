import { isUtf8 } from "node:buffer";
import { AppError } from "./errors.ts";

/** Leading bytes of files that are mistaken for text, and what to do with them. */
const binaryFormats: readonly (readonly [signature: string, advice: string])[] = [
  ["504b0304", "is a workbook or a ZIP archive, not a text file"],
  ["d0cf11e0", "is an Excel 97-2003 or password-protected workbook; save it as .xlsx or CSV"],
  ["1f8b", "is compressed with gzip; decompress it first"],
  ["25504446", "is a PDF document, not a text file"],
  ["7b5c727466", "is an RTF document; save it as plain text"],
];

/**
 * Decodes a text file: UTF-8, or UTF-16 or UTF-32 of either byte order. All line endings become LF. Other encodings are read
 * as Windows-1252, in which Excel saves CSV files. With `exact`, that guess is accepted only in `#` comments.
 * @throws AppError("invalid") if the file is not text
 */
export function decodeText(input: Uint8Array, file: string, { exact }: { exact: boolean }): string {
  const bytes = Buffer.from(input.buffer, input.byteOffset, input.length);
  const start = bytes.toString("hex", 0, 8);
  const binary = binaryFormats.find(([signature]) => start.startsWith(signature));
  if (binary !== undefined) throw new AppError("invalid", `${file} ${binary[1]}`);
  const wide = decodeWide(bytes, start, file);
  if (wide === undefined && exact && !isUtf8(bytes)) checkOnlyCommentsAreInvalid(bytes, file);
  const text = wide ?? decodeNarrow(bytes, start, exact);
  if (text.includes("\0"))
    throw new AppError("invalid", `${file} is not a text file: it contains NUL characters`);
  // Concatenated files have a byte order mark at the start of each part, and DOS ends a file with Ctrl-Z.
  const lines = text.replaceAll(/\r\r\n|\r\n?/g, "\n").replaceAll(/^\uFEFF+/gm, "");
  return lines.endsWith("\u001A") ? lines.slice(0, -1) : lines;
}

function decodeNarrow(bytes: Buffer, start: string, exact: boolean): string {
  const isUtf8Text = exact || start.startsWith("efbbbf") || isUtf8(bytes);
  return isUtf8Text ? bytes.toString("utf8") : new TextDecoder("windows-1252").decode(bytes);
}

/** Decodes UTF-16 and UTF-32. Without a byte order mark, they are recognized by the NUL bytes of leading ASCII characters. */
function decodeWide(bytes: Buffer, start: string, file: string): string | undefined {
  const isLittle32 = start.startsWith("fffe0000");
  const isLittle16 = /^(?:fffe|(?:(?!00)..00){2})/.test(start);
  try {
    if (isLittle32 || start.startsWith("0000feff")) return decodeUtf32(bytes, isLittle32);
    if (!isLittle16 && !/^(?:feff|(?:00(?!00)..){2})/.test(start)) return undefined;
    return new TextDecoder(isLittle16 ? "utf-16le" : "utf-16be", { fatal: true }).decode(bytes);
  } catch (error) {
    throw new AppError("invalid", `${file} starts as UTF-16 or UTF-32 but is damaged; save it as UTF-8`, {
      cause: error,
    });
  }
}

function decodeUtf32(bytes: Buffer, isLittleEndian: boolean): string {
  let text = "";
  for (let at = 0; at < bytes.length; at += 4)
    text += String.fromCodePoint(isLittleEndian ? bytes.readUInt32LE(at) : bytes.readUInt32BE(at));
  return text;
}

function checkOnlyCommentsAreInvalid(bytes: Buffer, file: string): void {
  const lines = bytes.toString("utf8").split(/\r\n?|\n/);
  const index = lines.findIndex((line) => line.split(/(?:^|\s)#/, 1)[0]?.includes("\uFFFD"));
  if (index === -1) return;
  throw new AppError("invalid", `${file} is not encoded in UTF-8`, {
    errors: [{ source: `${file}:${index + 1}`, path: [], message: "invalid UTF-8; save the file as UTF-8" }],
  });
}
