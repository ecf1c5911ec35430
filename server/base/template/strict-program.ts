import Handlebars from "handlebars";
import { messageOf } from "../lib/errors.ts";
import { refusal } from "./error.ts";
import { scalarText } from "./functions.ts";
import { helpers } from "./quoting.ts";

/**
 * A template's syntax tree, stricter than Handlebars' own strict mode, which looks at `{{name}}` only:
 *
 * - the arguments of helpers and blocks have to exist too;
 * - `{{name}}` becomes `{{text name}}`, because Handlebars without escaping joins neighbours with JavaScript's `+`, which
 *   adds two numbers, and prints nothing for null and "[object Object]" for an object;
 * - what escapes every check is refused: block parameters and partials.
 */
export function strictProgram(source: string): hbs.AST.Program {
  const program = Handlebars.parse(source);
  new StrictVisitor().accept(program);
  return program;
}

/** The helper that every `{{name}}` goes through. `loc` is the place in the template, which Handlebars hands over. */
export function text(value: unknown, options: { loc: hbs.AST.SourceLocation }): string {
  try {
    return scalarText(value);
  } catch (error) {
    throw refusal(options, messageOf(error));
  }
}

class StrictVisitor extends Handlebars.Visitor {
  override PathExpression(path: hbs.AST.PathExpression): void {
    Object.assign(path, { strict: true }); // read by the compiler (lookupOnContext), not in its types
  }

  override MustacheStatement(mustache: hbs.AST.MustacheStatement): void {
    super.MustacheStatement(mustache);
    const { path } = mustache;
    if (!("parts" in path) || mustache.params.length > 0 || Object.hasOwn(helpers, path.original)) return;
    mustache.params = [path];
    mustache.path = { ...path, data: false, depth: 0, parts: ["text"], original: "text" };
  }

  override Program(program: hbs.AST.Program): void {
    if (program.blockParams?.length)
      throw refusal(program, "block parameters (`as |name|`) are not supported");
    super.Program(program);
  }

  override PartialStatement(partial: hbs.AST.PartialStatement): void {
    throw refusal(partial, "partials (`{{> …}}`) are not supported");
  }
}
