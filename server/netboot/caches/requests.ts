import { createHash } from "node:crypto";
import { once } from "node:events";
import { createReadStream } from "node:fs";
import { get, type IncomingMessage } from "node:http";
import { errnoOf, messageOf } from "../../base/lib/errors.ts";
import type { RackCache } from "../../state/model/rack-cache.ts";

/** The size and the SHA-256 hash of a file or a response. */
export type Content = { bytes: number; sha256: string };

export type CacheRequest = {
  cache: RackCache;
  path: string;
  /** The head's address, which is the one that the cache accepts. */
  localAddress: string;
  /** The request fails after this time without data. */
  silenceMs: number;
  signal: AbortSignal;
};

/** Returns the size and hash of the data. It stops reading once there are more than `limit` bytes. */
export async function contentOf(
  chunks: AsyncIterable<Buffer> | Iterable<Buffer>,
  limit = Infinity,
): Promise<Content> {
  const hash = createHash("sha256");
  let bytes = 0;
  for await (const chunk of chunks) {
    hash.update(chunk);
    bytes += chunk.length;
    if (bytes > limit) break;
  }
  return { bytes, sha256: hash.digest("hex") };
}

export function contentOfFile(path: string): Promise<Content> {
  return contentOf(createReadStream(path));
}

/**
 * Downloads a path from a cache, and returns true if it has the expected content.
 * @throws Error with the reason, such as `connection refused`, if the download fails
 */
export async function hasContent(given: CacheRequest, expected: Content): Promise<boolean> {
  const { cache, path, localAddress, silenceMs, signal } = given;
  const options = { host: cache.address, port: cache.port, path, localAddress, signal };
  const request = get({ ...options, agent: false, timeout: silenceMs });
  let isSilent = false;
  request.on("timeout", () => {
    isSilent = true;
    request.destroy();
  });
  // An error after the headers also ends the response, where the loop below receives it.
  request.on("error", () => undefined);
  try {
    const [response] = (await once(request, "response")) as [IncomingMessage];
    if (response.statusCode !== 200) throw new Error(statusText(response.statusCode));
    return (await contentOf(response, expected.bytes)).sha256 === expected.sha256;
  } catch (error) {
    const reason = isSilent ? `no data for ${silenceMs / 1000} s` : reasons[errnoOf(error) ?? ""];
    throw new Error(reason ?? messageOf(error), { cause: error });
  } finally {
    request.destroy();
  }
}

const reasons: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connection refused",
  ECONNRESET: "the connection was closed early",
  EHOSTUNREACH: "no route to host",
  ENETUNREACH: "no route to host",
  ABORT_ERR: "the download took too long",
};

function statusText(status: number | undefined): string {
  const cause = status === 502 || status === 504 ? ", so it cannot reach the head" : "";
  return `it returned HTTP status ${status}${cause}`;
}
