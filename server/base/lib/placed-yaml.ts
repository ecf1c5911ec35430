import { Document, isMap, isNode, isSeq, LineCounter, type Node, type Pair } from "yaml";
import type { z } from "zod";
import { parseBoundedYaml, type YamlOptions } from "./bounded-yaml.ts";
import { messageOf, type ValidationError } from "./errors.ts";
import { readBySchema, type UnclearComma } from "./yaml-by-schema.ts";

/** A position in a text. `line` and `column` count from 1. */
export type TextPosition = { offset: number; line: number; column: number };

/** A parsed YAML document that can report the source position of each value. */
export type PlacedYaml = {
  /** The content of the document. It is undefined if there are errors. */
  value: unknown;
  /** The syntax tree of `value`. A program that rewrites the file must start from this tree, or the meaning of values may change. */
  document: Document;
  /** Syntax errors, each with `FILE:LINE` as its source. */
  errors: readonly ValidationError[];
  /** Commas in lists that may or may not separate items. In `value`, they do. */
  unclear: readonly ValidationError[];
  /** Returns the position of the key or item at a path, or of its nearest parent that exists. */
  positionOf: (path: readonly string[]) => TextPosition;
  /** Returns the line of a node of `document`. */
  lineOf: (node: unknown) => number;
};

/**
 * Parses one YAML document within the limits on size and nesting. `file` is the name used in error locations. With `schema`,
 * values are read as the types that it expects; the caller still has to validate them.
 */
export function parsePlacedYaml(
  text: string,
  file: string,
  { schema, ...options }: Pick<YamlOptions, "joinSections"> & { schema?: z.ZodType } = {},
): PlacedYaml {
  const lines = new LineCounter();
  const { document, errors } = parseBoundedYaml(text, lines, { ...options, merge: true });
  const commas: UnclearComma[] = [];
  if (schema !== undefined && errors.length === 0 && isMap(document?.contents))
    document.contents = readBySchema(document.contents, schema, commas) as Node;
  const position = (offset: number): TextPosition => {
    const { line, col } = lines.linePos(offset);
    return { offset, line: Math.max(1, line), column: Math.max(1, col) };
  };
  const syntaxErrors: ValidationError[] = errors.map(({ offset, message }) => ({
    // The parser may have stopped before it counted the lines.
    source: `${file}:${document === undefined ? lineAt(text, offset) : position(offset).line}`,
    path: [],
    message: message + pasteHint(text, offset),
  }));
  let value: unknown;
  try {
    if (syntaxErrors.length === 0) value = document?.toJS();
  } catch (error) {
    syntaxErrors.push({ source: `${file}:1`, path: [], message: messageOf(error) });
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
    return position(offsetOf(nearest));
  };
  const lineOf = (node: unknown): number => position(offsetOf(node)).line;
  const unclear = commas.map(({ offset, message }) => ({
    source: `${file}:${position(offset).line}`,
    path: [],
    message,
  }));
  return { value, document: document ?? new Document(), errors: syntaxErrors, unclear, positionOf, lineOf };
}

function offsetOf(node: unknown): number {
  return (isNode(node) ? node.range?.[0] : undefined) ?? 0;
}

function lineAt(text: string, offset: number): number {
  let line = 1;
  for (let at = text.indexOf("\n"); at !== -1 && at < offset; at = text.indexOf("\n", at + 1)) line += 1;
  return line;
}

/** Names what an editor or copying from a web page has left at a syntax error, because it is hard to see. */
function pasteHint(text: string, offset: number): string {
  const [line = ""] = text.slice(text.lastIndexOf("\n", offset - 1) + 1, offset + 200).split("\n", 1);
  if (line.startsWith("```")) return "; remove the Markdown code fence";
  if (/^ *\t/.test(line)) return "; indent this line with spaces, because YAML allows no tab there";
  return line.includes("\u00A0") ? "; this line has a no-break space, which is not a space in YAML" : "";
}

/** Indexes the pairs of a map on first use, because a map of many nodes is searched once for each of them. */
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
