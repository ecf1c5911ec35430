import { gunzipSync, zstdDecompressSync } from "node:zlib";
import { ExecaSyncError } from "execa";
import { AppError, errnoOf, messageOf } from "../../../base/lib/errors.ts";
import { execaSync } from "../../../base/os/execa.ts";
import { notInstalled } from "../../../base/os/system-packages.ts";

/** Returns the contents of a file that may be compressed with gzip, zstd or xz. `name` is used in error messages. */
export function decompressed(bytes: Buffer, name: string): Buffer {
  const magic = bytes.subarray(0, 6).toString("hex");
  try {
    if (magic.startsWith("1f8b")) return gunzipSync(bytes);
    if (magic.startsWith("28b52ffd")) return zstdDecompressSync(bytes);
    if (magic !== "fd377a585a00") return bytes;
    const { stdout } = execaSync("xz", ["--decompress"], {
      input: bytes,
      encoding: "buffer",
      stripFinalNewline: false,
    });
    return Buffer.from(stdout.buffer, stdout.byteOffset, stdout.length);
  } catch (error) {
    if (errnoOf(error) === "ENOENT") throw notInstalled("xz", "xz-utils");
    // The message of execa's error quotes the whole output.
    const isFromXz = error instanceof ExecaSyncError;
    const reason = isFromXz
      ? Buffer.from(error.stderr ?? "")
          .toString()
          .trim() || error.shortMessage
      : messageOf(error);
    throw new AppError("invalid", `cannot decompress ${name} in the image: ${reason}`);
  }
}
