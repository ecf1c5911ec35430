import type { ImageVersion } from "../../state/model/image.ts";
import type { Lineage } from "../../state/model/lineage.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { RackCache } from "../../state/model/rack-cache.ts";

/** All inputs of a boot script except the boot ID. They are compared with `===`, because every change creates a new object. */
export type ScriptSource = {
  node: ClusterNode;
  image: ImageVersion;
  lineage: Lineage;
  /** The rack caches that the script names: for the kernel and the initrd, and for the root file. */
  loaderCache: RackCache | undefined;
  rootCache: RackCache | undefined;
  /** The ID of the small initrd in the rack cache. */
  smallInitrd: string | undefined;
  /** The location of the root file on NFS, which changes if the head cannot mount the file. */
  rootOnNfs: string;
  /** The compiled template. */
  template: unknown;
};

type Kept = { source: ScriptSource; pieces: readonly string[]; bytes: number };

/** Maximum number of cached scripts, which take about 20 MB. */
const keptScripts = 8192;

/**
 * Caches rendered boot scripts, so that a new boot only needs its boot ID inserted. A script is rendered again when its node, groups, image
 * or template change.
 */
export class ScriptCache {
  /** The entries are in insertion order, so the oldest is evicted first. */
  readonly #kept = new Map<string, Kept>();

  /**
   * Returns the cached script for `key` with the boot ID (`number.text`) inserted; calls `render` on a cache miss. Because the ID differs
   * for every boot, `render` must write `number.placeholder` instead: a unique string of the same length.
   */
  script(
    key: string,
    source: ScriptSource,
    number: { text: string; placeholder: string },
    render: () => string,
  ): { text: string; bytes: number } {
    let kept = this.#kept.get(key);
    if (kept === undefined || !isSame(kept.source, source)) {
      const text = render();
      kept = { source, pieces: text.split(number.placeholder), bytes: Buffer.byteLength(text) };
      this.#kept.delete(key);
      this.#kept.set(key, kept);
      const [oldest] = this.#kept.keys();
      if (this.#kept.size > keptScripts && oldest !== undefined) this.#kept.delete(oldest);
    }
    return { text: kept.pieces.join(number.text), bytes: kept.bytes };
  }
}

function isSame(left: ScriptSource, right: ScriptSource): boolean {
  return (
    left.node === right.node &&
    left.image === right.image &&
    left.loaderCache === right.loaderCache &&
    left.rootCache === right.rootCache &&
    left.smallInitrd === right.smallInitrd &&
    left.rootOnNfs === right.rootOnNfs &&
    left.template === right.template &&
    left.lineage === right.lineage
  );
}
