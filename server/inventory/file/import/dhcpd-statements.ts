import { AppError } from "../../../lib/errors.ts";

/** One statement of dhcpd.conf(5): its words up to `;`, or up to the block that it opens. */
export type Statement = { line: number; words: readonly Word[]; block: readonly Statement[] | undefined };

export type Word = { text: string; quoted: boolean };

type Token = Word & { line: number };

/** A file that nests deeper was not written by anyone. */
const deepest = 50;

/** Reads a configuration of ISC dhcpd. @throws AppError("invalid") with the line */
export function parseDhcpd(text: string, file: string): readonly Statement[] {
  const tokens = tokensOf(text, file);
  let at = 0;
  const statements = (depth: number): Statement[] => {
    const found: Statement[] = [];
    let words: Token[] = [];
    const take = (block: readonly Statement[] | undefined): void => {
      const [first] = words;
      if (first !== undefined)
        found.push({
          line: first.line,
          words: words.map(({ text: word, quoted }) => ({ text: word, quoted })),
          block,
        });
      words = [];
    };
    for (; at < tokens.length; at += 1) {
      const token = tokens[at] as Token;
      if (token.quoted || !/^[{};]$/.test(token.text)) words.push(token);
      else if (token.text === ";") take(undefined);
      else if (token.text === "}") {
        if (depth === 0) throw malformed(file, token.line, "unexpected } without a matching {");
        if (words.length > 0)
          throw malformed(file, words[0]?.line ?? token.line, "a statement does not end with ;");
        return found;
      } else {
        if (depth >= deepest)
          throw malformed(file, token.line, `blocks are nested more than ${deepest} levels deep`);
        const opened = token.line;
        at += 1;
        const block = statements(depth + 1);
        if (at >= tokens.length) throw malformed(file, opened, "this { is not closed");
        take(block);
      }
    }
    const [left] = words;
    if (depth === 0 && left !== undefined)
      throw malformed(file, left.line, "the last statement does not end with ;");
    return found;
  };
  return statements(0);
}

function tokensOf(text: string, file: string): Token[] {
  const tokens: Token[] = [];
  let line = 1;
  const pattern =
    /(?<space>\s+)|(?<comment>#[^\n]*)|"(?<string>(?:[^"\\]|\\[^])*)"|(?<mark>[{};,])|(?<word>[^\s{};,"#]+)/y;
  while (pattern.lastIndex < text.length) {
    const from = pattern.lastIndex;
    const found = pattern.exec(text);
    if (found === null) throw malformed(file, line, "a quote is not closed");
    const { string, mark, word } = found.groups ?? {};
    if (string !== undefined) tokens.push({ text: unescaped(string), quoted: true, line });
    else if (mark !== undefined || word !== undefined) tokens.push({ text: found[0], quoted: false, line });
    for (let index = from; index < pattern.lastIndex; index += 1) if (text[index] === "\n") line += 1;
  }
  return tokens;
}

/** Octal and the usual letters, as dhcpd's own reader has them. */
function unescaped(text: string): string {
  return text.replaceAll(
    /\\(?:(?<octal>[0-7]{1,3})|(?<letter>[^]))/g,
    (_, octal: string | undefined, letter = "") =>
      octal === undefined
        ? (({ n: "\n", t: "\t", r: "\r" } as Record<string, string>)[letter] ?? letter)
        : String.fromCodePoint(Number.parseInt(octal, 8)),
  );
}

function malformed(file: string, line: number, message: string): AppError {
  return new AppError("invalid", `${file} cannot be read`, {
    faults: [{ source: `${file}:${line}`, path: [], message }],
  });
}
