import type { ImageVersion } from "../model/image.ts";
import type { Lineage } from "../model/lineage.ts";
import type { ClusterNode } from "../model/node.ts";

/** All inputs of a boot script except the boot ID. They are compared by identity, because a change creates a new object. */
export type ScriptSource = {
  node: ClusterNode;
  image: ImageVersion;
  lineage: Lineage;
  /** The compiled template. */
  template: unknown;
};

type Kept = { source: ScriptSource; pieces: readonly string[]; bytes: number };

/** Maximum number of cached scripts, which take about 20 MB. */
const keptScripts = 8192;

/**
 * Caches rendered scripts, split at the positions of the boot ID. An entry is valid while the node, its inherited groups, the image and the
 * template are the same objects that it was rendered from.
 */
export class ScriptCache {
  /** The entries are in insertion order, so the oldest is evicted first. */
  readonly #kept = new Map<string, Kept>();

  /**
   * Returns the script for the machine `key`. `render` returns the script with `placeholder` in place of the boot ID. The placeholder must
   * have the length of a boot ID and must not occur anywhere else in the script.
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
    left.template === right.template &&
    left.lineage === right.lineage
  );
}
