import {
  Composer,
  CST,
  type Document,
  isAlias,
  isCollection,
  isMap,
  isNode,
  isPair,
  isScalar,
  Lexer,
  type LineCounter,
  type Node,
  Parser,
  type YAMLMap,
} from "yaml";
import { exceedsLimit, limits } from "./limits.ts";

/** An error of a YAML text, at an offset in it. */
export type YamlError = { offset: number; message: string };

export type YamlOptions = {
  /** Accepts a top-level key several times if each value is a map, and joins the maps. A key within them must still be unique. */
  joinSections?: boolean;
  /** Reads `<<: *anchor` as the keys of that map. */
  merge?: boolean;
};

class LimitError extends Error {
  readonly offset: number;

  constructor(offset: number, message: string) {
    super(message);
    this.offset = offset;
  }
}

/**
 * Parses one YAML document within the limits on size and nesting, in linear time. Aliases are replaced by the nodes that they
 * refer to. The library's own checks for duplicate keys and for aliases take quadratic time, so they are done here.
 */
export function parseBoundedYaml(
  text: string,
  lines: LineCounter,
  options: YamlOptions,
): { document?: Document; errors: YamlError[] } {
  try {
    if (Buffer.byteLength(text) > limits.inputFileBytes)
      throw new LimitError(0, `the file ${exceedsLimit(limits.inputFileBytes, "bytes")}`);
    if (text.length > limits.yamlEntries) checkCounts(text);
    const composer = new Composer({ uniqueKeys: false, logLevel: "error", merge: options.merge === true });
    const [document, second] = composer.compose(syntaxOf(text, lines), true, text.length);
    if (document === undefined) return { errors: [] };
    const errors = document.errors.map(({ pos, message }) => ({ offset: pos[0], message }));
    if (second !== undefined)
      errors.push({ offset: second.range[0], message: "expected one YAML document, found several" });
    if (options.joinSections === true && isMap(document.contents)) joinSections(document.contents);
    if (errors.length === 0)
      document.contents = new Expansion(errors).of(document.contents, 0) as typeof document.contents;
    return { document, errors };
  } catch (error) {
    if (!(error instanceof LimitError)) throw error;
    return { errors: [error] };
  }
}

function joinSections(top: YAMLMap): void {
  const sections = new Map<unknown, YAMLMap>();
  top.items = top.items.filter(({ key, value }) => {
    if (!isScalar(key) || !isMap(value) || value.anchor !== undefined) return true;
    const first = sections.get(key.value);
    if (first === undefined) sections.set(key.value, value);
    else for (const item of value.items) first.items.push(item);
    return first === undefined;
  });
}

const tooManyValues = `the file ${exceedsLimit(limits.yamlValues, "YAML keys and values")}`;
const tooDeep = `nesting ${exceedsLimit(limits.nesting, "levels")}`;

/** Counts values and entries with the lexer alone: a syntax tree takes a hundred times the memory of its text. */
function checkCounts(text: string): void {
  /** The open collections. Those in brackets have no indentation. */
  const open: { indent?: number; entries: number }[] = [];
  let [offset, values, brackets] = [0, 0, 0];
  /** Defined until the first token of a line. */
  let indent: number | undefined = 0;
  let inScalar = false;
  for (const lexeme of new Lexer().lex(text)) {
    const type: string | null = inScalar ? "text" : CST.tokenType(lexeme);
    inScalar = type === "scalar";
    if (type === "doc-mode" || type === "flow-error-end") continue;
    if (type === "space" && indent !== undefined) indent = lexeme.length;
    else if (type !== "newline" && type !== "comment" && indent !== undefined) {
      if (brackets === 0) {
        while ((open.at(-1)?.indent ?? -1) > indent) open.pop();
        const collection = open.at(-1);
        if (collection?.indent === indent) collection.entries += 1;
        else open.push({ indent, entries: 1 });
      }
      indent = undefined;
    }
    if (type === "flow-map-start" || type === "flow-seq-start") {
      open.push({ entries: 1 });
      brackets += 1;
    } else if ((type === "flow-map-end" || type === "flow-seq-end") && brackets > 0) {
      open.pop();
      brackets -= 1;
    }
    const innermost = open.at(-1) ?? { entries: 0 };
    if (type === "comma") innermost.entries += 1;
    if (!uncounted.has(type)) values += 1;
    if (brackets > limits.nesting) throw new LimitError(offset, tooDeep);
    if (values > limits.yamlValues) throw new LimitError(offset, tooManyValues);
    if (innermost.entries > limits.yamlEntries)
      throw new LimitError(offset, `a map or list ${exceedsLimit(limits.yamlEntries, "entries")}`);
    if (!inScalar) offset += lexeme.length;
    if (lexeme.endsWith("\n")) indent = 0;
  }
}

/** Tokens that only separate values, or belong to a value that has been counted. */
const uncounted: ReadonlySet<string | null> = new Set([
  "text",
  "space",
  "newline",
  "comma",
  "map-value-ind",
  "flow-map-end",
  "flow-seq-end",
]);

/** Yields the syntax tree of each document. The composer recurses, so depth is checked here, before it runs. */
function* syntaxOf(text: string, lines: LineCounter): Generator<CST.Token> {
  const parser = new Parser(lines.addNewLine);
  lines.addNewLine(0);
  let strays = 0;
  for (const lexeme of new Lexer().lex(text)) {
    for (const token of parser.next(lexeme)) {
      if (token.type === "error" && (strays += 1) > limits.errors)
        throw new LimitError(token.offset, token.message);
      yield token;
    }
    // The stack also holds the document and a scalar.
    if (parser.stack.length > limits.nesting + 2) throw new LimitError(parser.offset, tooDeep);
  }
  yield* parser.end();
}

type Size = { values: number; characters: number };

/** Replaces aliases, measures the result and reports duplicate keys. */
class Expansion {
  readonly #errors: YamlError[];
  /** `size` is absent while the node is being visited. */
  readonly #anchors = new Map<string, { node: Node; size?: Size & { levels: number } }>();
  readonly #total: Size = { values: 0, characters: 0 };
  /** The deepest level within the node that is being visited. */
  #deepest = 0;

  constructor(errors: YamlError[]) {
    this.#errors = errors;
  }

  /** Returns the node that takes the place of `node`, which is inside `depth` collections. */
  of(node: unknown, depth: number): unknown {
    if (!isNode(node)) return node;
    const offset = node.range?.[0] ?? 0;
    if (isAlias(node)) {
      const { node: target, size } = this.#anchors.get(node.source) ?? {};
      if (size === undefined) {
        const reason = target === undefined ? "has no anchor before it" : "is inside its own anchor";
        this.#errors.push({ offset, message: `the alias *${node.source} ${reason}` });
      } else this.#add(size, depth + size.levels, offset);
      return target ?? node;
    }
    const { values, characters } = this.#total;
    const outerDeepest = this.#deepest;
    this.#deepest = depth;
    const anchor: { node: Node; size?: Size & { levels: number } } = { node };
    if (node.anchor !== undefined) this.#anchors.set(node.anchor, anchor);
    const length = isScalar(node) ? (node.source?.length ?? 0) : 0;
    this.#add({ values: 1, characters: length }, isCollection(node) ? depth + 1 : depth, offset);
    if (isCollection(node)) this.#items(node.items, depth + 1);
    anchor.size = {
      values: this.#total.values - values,
      characters: this.#total.characters - characters,
      levels: this.#deepest - depth,
    };
    this.#deepest = Math.max(outerDeepest, this.#deepest);
    return node;
  }

  #items(items: unknown[], depth: number): void {
    const keys = new Set<string>();
    for (const [index, item] of items.entries()) {
      if (!isPair(item)) {
        items[index] = this.of(item, depth);
        continue;
      }
      const offset = isNode(item.key) ? (item.key.range?.[0] ?? 0) : 0;
      item.key = this.of(item.key, depth);
      item.value = this.of(item.value, depth);
      // A merge key (`<<`, YAML 1.1) is a symbol and may be repeated.
      if (!isScalar(item.key) || typeof item.key.value === "symbol") continue;
      const key = String(item.key.value);
      if (keys.has(key)) this.#errors.push({ offset, message: "Map keys must be unique" });
      keys.add(key);
    }
  }

  #add({ values, characters }: Size, level: number, offset: number): void {
    this.#total.values += values;
    this.#total.characters += characters;
    this.#deepest = Math.max(this.#deepest, level);
    if (level > limits.nesting) throw new LimitError(offset, tooDeep);
    if (this.#total.values > limits.yamlValues)
      throw new LimitError(offset, `with its aliases expanded, ${tooManyValues}`);
    if (this.#total.characters > limits.inventoryBytes)
      throw new LimitError(
        offset,
        `with its aliases expanded, the file ${exceedsLimit(limits.inventoryBytes, "bytes")}`,
      );
  }
}
