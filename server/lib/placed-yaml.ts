import { isMap, isNode, isSeq, LineCounter, type Node, type Pair } from "yaml";
import { parseBoundedYaml, type YamlOptions } from "./bounded-yaml.ts";
import { messageOf, type ValidationError } from "./errors.ts";

/** A position in a text. `line` and `column` count from 1. */
export type TextPosition = { offset: number; line: number; column: number };

/** A parsed YAML document that can report the source position of each value. */
export type PlacedYaml = {
  /** As JavaScript has it; undefined where there are faults. */
  value: unknown;
  /** Of the text itself, `place` being `FILE:LINE`. */
  faults: readonly ValidationError[];
  /** Of the key or item at a path of keys, or of the deepest above it that there is. */
  positionOf: (path: readonly string[]) => TextPosition;
};

/** Parses one YAML document within the limits on size and nesting. `file` is the name used in error locations. */
export function parsePlacedYaml(text: string, file: string, options: YamlOptions = {}): PlacedYaml {
  const lines = new LineCounter();
  const { document, errors } = parseBoundedYaml(text, lines, options);
  const position = (offset: number): TextPosition => {
    const { line, col } = lines.linePos(offset);
    return { offset, line: Math.max(1, line), column: Math.max(1, col) };
  };
  const faults: ValidationError[] = errors.map(({ offset, message }) => ({
    // The parser may have stopped before it counted the lines.
    source: `${file}:${document === undefined ? lineAt(text, offset) : position(offset).line}`,
    path: [],
    message: message + pasteHint(text, offset),
  }));
  let value: unknown;
  try {
    if (faults.length === 0) value = document?.toJS();
  } catch (error) {
    faults.push({ source: `${file}:1`, path: [], message: messageOf(error) });
  }
  const pairs = new PairIndex();
  const positionOf = (path: readonly string[]): TextPosition => {
    let nearest: unknown = document?.contents;
    let inside = nearest;
    for (const key of path) {
      if (isSeq(inside)) {
        inside = inside.items[Number(key)];
        if (inside === undefined) break;
        nearest = inside;
      } else if (isMap(inside)) {
        const pair = pairs.find(inside, key);
        if (pair === undefined) break;
        [nearest, inside] = [pair.key, pair.value];
      } else break;
    }
    return position((isNode(nearest) ? (nearest as Node).range?.[0] : undefined) ?? 0);
  };
  return { value, faults, positionOf };
}

function lineAt(text: string, offset: number): number {
  let line = 1;
  for (let at = text.indexOf("\n"); at !== -1 && at < offset; at = text.indexOf("\n", at + 1)) line += 1;
  return line;
}

/** Names what copying from a web page has left at a syntax error, because it is hard to see. */
function pasteHint(text: string, offset: number): string {
  const [line = ""] = text.slice(text.lastIndexOf("\n", offset - 1) + 1, offset + 200).split("\n", 1);
  if (line.startsWith("```")) return "; remove the Markdown code fence";
  return line.includes("\u00A0") ? "; this line has a no-break space, which is not a space in YAML" : "";
}

/** The pairs of maps by their keys, made when first asked for: a map of a thousand nodes is asked for each of them. */
class PairIndex {
  readonly #made = new WeakMap<object, Map<string, Pair>>();

  find(map: { items: Pair[] }, key: string): Pair | undefined {
    let index = this.#made.get(map);
    if (index === undefined) {
      index = new Map(map.items.map((pair) => [String(pair.key), pair]));
      this.#made.set(map, index);
    }
    return index.get(key);
  }
}
