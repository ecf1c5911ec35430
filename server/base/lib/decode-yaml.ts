import { Lexer } from "yaml";
import { decodeText } from "./decode-text.ts";

/** Decodes a YAML file. Its comments may be in any encoding. @throws AppError("invalid") */
export function decodeYaml(bytes: Uint8Array, file: string): string {
  return decodeText(bytes, file, (text) =>
    [...new Lexer().lex(text)].filter((token) => !token.startsWith("#")).join(""),
  );
}
