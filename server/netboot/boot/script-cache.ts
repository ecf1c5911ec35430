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

type Entry = { source: ScriptSource; pieces: readonly string[]; bytes: number };

/** Maximum number of cached scripts, which take about 20 MB. */
const maxScripts = 8192;

/**
 * Caches rendered boot scripts, so that a new boot only needs its boot ID inserted. A script is rendered again when its node, groups, image
 * or template change.
 */
export class ScriptCache {
  /** The entries are in insertion order, so the oldest is evicted first. */
  readonly #entries = new Map<string, Entry>();

  /**
   * Returns the cached script for `key` with the boot ID (`bootId.text`) inserted; calls `render` on a cache miss. Because the ID differs
   * for every boot, `render` must write `bootId.placeholder` instead: a unique string of the same length.
   */
  script(
    key: string,
    source: ScriptSource,
    bootId: { text: string; placeholder: string },
    render: () => string,
  ): { text: string; bytes: number } {
    let entry = this.#entries.get(key);
    if (entry === undefined || !isSame(entry.source, source)) {
      const text = render();
      entry = { source, pieces: text.split(bootId.placeholder), bytes: Buffer.byteLength(text) };
      this.#entries.delete(key);
      this.#entries.set(key, entry);
      const [oldest] = this.#entries.keys();
      if (this.#entries.size > maxScripts && oldest !== undefined) this.#entries.delete(oldest);
    }
    return { text: entry.pieces.join(bootId.text), bytes: entry.bytes };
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
