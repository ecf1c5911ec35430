import Handlebars from "handlebars";
import { AppError, messageOf } from "../lib/errors.ts";

/**
 * What Handlebars threw, as an error with a place. Its messages come in three forms:
 *
 *     Parse error on line 3:\n{{#if x}}\n---------^\nExpecting 'INVERSE', got 'EOF'
 *     "domain" not defined in [object Object] - 2:14
 *     if doesn't match each - 2:3
 */
export function templateError(error: unknown, place: string): AppError {
  const { line, message } = readMessage(messageOf(error));
  return new AppError("invalid", `cannot render the template ${place}`, {
    errors: [{ source: line === undefined ? place : `${place}:${line}`, path: [], message }],
    cause: error,
  });
}

/** Returns an error with a position, in the form that Handlebars gives its own errors. */
export function refusal(place: { loc: hbs.AST.SourceLocation }, message: string): unknown {
  return new Handlebars.Exception(message, place as hbs.AST.Node);
}

function readMessage(text: string): { line?: number; message: string } {
  // The rest of these messages quotes the template, which viewers must not read.
  const syntax = /^(?:Parse|Lexical) error on line (\d+)/.exec(text);
  if (syntax) return { line: Number(syntax[1]), message: "Handlebars syntax error" };
  const located = /^(?<what>.*) - (?<line>\d+):\d+$/s.exec(text);
  const what = located?.groups?.["what"] ?? text;
  const missing = /^"(?<name>.*)" not defined in /s.exec(what);
  const unknownHelper = /used the unknown helper (?<name>.*)$/.exec(what);
  let message = what;
  if (missing) message = `undefined variable "${missing.groups?.["name"]}"`;
  if (unknownHelper) message = `unknown helper "${unknownHelper.groups?.["name"]}"`;
  const line = located?.groups?.["line"];
  return line === undefined ? { message } : { line: Number(line), message };
}
