import { maxDeltaContentBytes } from "../../../common/delta.ts";
import { type CachedDelta, DeltaCache } from "../../base/lib/delta-cache.ts";
import type { Update } from "./files/manifest.ts";
import type { OverlayFile } from "./files/overlay-file.ts";

/** A delta of a smaller file would save less than the download's TLS handshake costs. */
const minBytes = 4096;
const budgetBytes = 64 * 1024 * 1024;

/** Remembers the large live files that nodes have received, so that a change to one of them is sent as a delta. */
export class FileVersions {
  readonly #cache = new DeltaCache(budgetBytes);

  /** Records the files of an update that was made from `overlay`. It skips secrets, which must not outlive their removal. */
  keep({ manifest, contents }: Update, overlay: readonly OverlayFile[]): void {
    const secrets = new Set(overlay.filter(({ secret }) => secret).map(({ path }) => path));
    for (const { path, digest } of manifest.files) {
      const content = contents.get(digest);
      if (content === undefined || secrets.has(path)) continue;
      if (content.length >= minBytes && content.length <= maxDeltaContentBytes)
        this.#cache.keep(path, digest, content);
    }
  }

  /** Returns the delta to a file for a node that has the files `have`, or undefined if the file is sent as it is. */
  deltaTo(digest: string, have: readonly string[]): Promise<CachedDelta> | undefined {
    return this.#cache.deltaTo(digest, have);
  }
}
