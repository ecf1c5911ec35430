import { isUtf8 } from "node:buffer";
import { createHash, type Hash } from "node:crypto";
import { foldNames } from "./fold-names.ts";

/** One output stream of one node. `rest` is the digest of the bytes that were dropped, if there are any. */
export type NodeOutput = { name: string; bytes: Buffer; rest?: string | undefined };

/** Keeps the start of a stream, and a digest of the rest, so that streams which differ beyond a limit are not taken for equal. */
export class OutputCollector {
  readonly #chunks: Buffer[] = [];
  #rest: Hash | undefined;

  /** Keeps at most `freeBytes` of the chunk, and returns how many bytes it has kept. */
  add(chunk: Uint8Array, freeBytes = Infinity): number {
    const kept = Math.min(chunk.length, freeBytes);
    if (kept > 0) this.#chunks.push(Buffer.from(chunk.subarray(0, kept)));
    if (kept < chunk.length) (this.#rest ??= createHash("sha256")).update(chunk.subarray(kept));
    return kept;
  }

  outputOf(name: string): NodeOutput {
    return { name, bytes: Buffer.concat(this.#chunks), rest: this.#rest?.copy().digest("hex") };
  }
}

const line = "---------------";

/**
 * Returns each different output once, below the names of the nodes that printed it, as `clush -b` does. Outputs are equal only
 * if all their bytes are. Nodes without output are left out.
 */
export function foldOutputs(outputs: readonly NodeOutput[]): string {
  const groups = Map.groupBy(
    outputs.filter(({ bytes }) => bytes.length > 0),
    ({ bytes, rest = "" }) => createHash("sha256").update(bytes).digest("hex") + rest,
  );
  return [...groups.values()]
    .map((same) => {
      const names = same.map(({ name }) => name);
      const count = names.length === 1 ? "" : ` (${names.length})`;
      const text = textOf(same[0]?.bytes ?? Buffer.alloc(0));
      return `${line}\n${foldNames(names)}${count}\n${line}\n${text}${text.endsWith("\n") ? "" : "\n"}`;
    })
    .join("");
}

const sequences = /[\xC2-\xDF][\x80-\xBF]|[\xE0-\xEF][\x80-\xBF]{2}|[\xF0-\xF4][\x80-\xBF]{3}|[\x80-\xFF]/g;

/** Decodes UTF-8, and writes every other byte as an escape such as `\xe9`, so that different bytes also look different. */
function textOf(bytes: Buffer): string {
  if (isUtf8(bytes)) return bytes.toString();
  return bytes.toString("latin1").replaceAll(sequences, (found) => {
    const sequence = Buffer.from(found, "latin1");
    return isUtf8(sequence)
      ? sequence.toString()
      : sequence.toString("hex").replaceAll(/../g, String.raw`\x$&`);
  });
}
