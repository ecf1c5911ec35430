import Handlebars from "handlebars";
import type { Dialect, Scope, TemplateFunction, Use } from "./dialect.ts";
import { refusal } from "./error.ts";

/** The only helper behind a dialect. Handlebars wraps every helper for each rendering, so more of them would slow all templates. */
export const dialectHelper = "dialect call";

/** One function call or path of a template. It receives the arguments of the helper after its own index. */
export type DialectCall = (values: readonly unknown[], scope: Scope) => unknown;

/** `words` has the names and the strings in the template's expressions. */
export type DialectCalls = { calls: DialectCall[]; words: Set<string> };

type Call = hbs.AST.MustacheStatement | hbs.AST.SubExpression;

const blockUses: ReadonlyMap<string, Use> = new Map([
  ["if", "condition"],
  ["unless", "condition"],
  ["with", "optional"],
  ["each", "list"],
]);

/**
 * Replaces the function calls and the paths of a dialect in a syntax tree with calls of `dialectHelper`.
 * A name without arguments is never a function, so a template can still print a value that is named `default`.
 */
export function withDialect(program: hbs.AST.Program, dialect: Dialect): DialectCalls {
  const visitor = new DialectVisitor(dialect);
  visitor.accept(program);
  return visitor;
}

class DialectVisitor extends Handlebars.Visitor {
  readonly calls: DialectCall[] = [];
  readonly words = new Set<string>();
  readonly #dialect: Dialect;

  constructor(dialect: Dialect) {
    super();
    this.#dialect = dialect;
  }

  override PathExpression({ parts }: hbs.AST.PathExpression): void {
    for (const part of parts) this.words.add(part);
  }

  override StringLiteral({ value }: hbs.AST.StringLiteral): void {
    this.words.add(value);
  }

  override BlockStatement(block: hbs.AST.BlockStatement): void {
    super.BlockStatement(block);
    const name = block.path.original;
    if (this.#functionOf(block) !== undefined)
      throw refusal(block, `${name} is not a block; write {{#if (${name} …)}}`);
    block.params = block.params.map((param) => this.#read(param, blockUses.get(name) ?? "value"));
  }

  override MustacheStatement(mustache: hbs.AST.MustacheStatement): void {
    super.MustacheStatement(mustache);
    const isFunction = this.#functionOf(mustache) !== undefined;
    const { path, params, loc } = mustache;
    this.#rewrite(mustache);
    if (!isFunction) return;
    // The result is printed like any other value, so that a list or an absent value is an error.
    mustache.params = [{ ...mustache, type: "SubExpression" }];
    mustache.path = helperPath("text", params[0]?.loc ?? path.loc ?? loc);
  }

  override SubExpression(expression: hbs.AST.SubExpression): void {
    super.SubExpression(expression);
    this.#rewrite(expression);
  }

  #functionOf({ path, params }: Pick<Call, "path" | "params">): TemplateFunction | undefined {
    const name = "parts" in path ? path.original : "";
    const { functions } = this.#dialect;
    return params.length > 0 && Object.hasOwn(functions, name) ? functions[name] : undefined;
  }

  #rewrite(call: Call): void {
    const found = this.#functionOf(call);
    if (found === undefined) {
      call.params = call.params.map((param) => this.#read(param, "value"));
      return;
    }
    const { uses, most = uses.length } = found;
    const count = call.params.length;
    if (count < uses.length || count > most || call.hash !== undefined) {
      const more = most === Infinity ? " or more" : most > uses.length ? ` or ${most}` : "";
      const name = (call.path as hbs.AST.PathExpression).original;
      throw refusal(call, `${name} takes ${uses.length}${more} ${most === 1 ? "argument" : "arguments"}`);
    }
    const values = call.params.map((param, at) => this.#read(param, uses[at] ?? uses.at(-1) ?? "value"));
    Object.assign(call, this.#helperCall(found.call, values, call.loc));
  }

  #read(expression: hbs.AST.Expression, use: Use): hbs.AST.Expression {
    if (expression.type !== "PathExpression") return expression;
    const path = expression as hbs.AST.PathExpression;
    // Handlebars provides `@index` and the like. Of these, only `@root` leads into the view.
    if (path.data && path.parts[0] !== "root") return path;
    const keys = path.data ? path.parts.slice(1) : path.parts;
    if (keys.length === 0 || !this.#dialect.reads(keys, use)) return path;
    const base = { ...path, parts: path.data ? ["root"] : [] };
    const read: DialectCall = ([start], { root }) => this.#dialect.read({ base: start, keys, use, root });
    return { type: "SubExpression", ...this.#helperCall(read, [base], path.loc) };
  }

  #helperCall(
    call: DialectCall,
    values: readonly hbs.AST.Expression[],
    loc: hbs.AST.SourceLocation,
  ): Pick<hbs.AST.SubExpression, "path" | "params" | "loc"> {
    const value = this.calls.push(call) - 1;
    const index: hbs.AST.NumberLiteral = { type: "NumberLiteral", value, original: value, loc };
    return { path: helperPath(dialectHelper, loc), params: [index, ...values], loc };
  }
}

function helperPath(name: string, loc: hbs.AST.SourceLocation): hbs.AST.PathExpression {
  return { type: "PathExpression", data: false, depth: 0, parts: [name], original: name, loc };
}
