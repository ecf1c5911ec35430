import { subtle } from "node:crypto";
import { promisify } from "node:util";
import { constants, zstdCompress } from "node:zlib";
import { dictionaryOf } from "../../../common/delta.ts";

const compress = promisify(zstdCompress);

/** Returns the delta (common/delta.ts) that turns `base` into `content`. It does not block the event loop. */
export async function makeDelta(content: Uint8Array, base?: Uint8Array): Promise<Buffer> {
  const dictionary = dictionaryOf(base);
  // The default window and hash table cover only the end of a large base.
  const windowLog = Math.max(20, Math.ceil(Math.log2(Math.max(dictionary.length - 1, content.length))) + 1);
  const params = { [constants.ZSTD_c_windowLog]: windowLog, [constants.ZSTD_c_hashLog]: windowLog - 4 };
  const digest = await subtle.digest("SHA-256", content as Uint8Array<ArrayBuffer>);
  const compressed = await compress(content, { dictionary, params, pledgedSrcSize: content.length });
  return Buffer.concat([Buffer.from(digest), compressed]);
}
