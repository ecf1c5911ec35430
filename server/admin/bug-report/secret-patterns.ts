// These patterns find the secrets that the head does not store, such as API tokens, boot tokens and the passwords of other programs.
// The group `secret` is the part to remove.

const patterns: readonly RegExp[] = [
  /(?<secret>-----BEGIN [A-Z ]*PRIVATE KEY[^]*?(?:-----END [A-Z ]*-----|$))/dg,
  /:\/\/[^\s/:@]{0,200}:(?<secret>[^\s/]{1,500})@/dg,
  // A password in a URL may have a slash that is not encoded. Digits before a slash are a port.
  /:\/\/[^\s/:@[]{1,200}:(?!\d*\/)(?<secret>[^\s@]{1,500})@/dg,
  /:\/\/(?<secret>[^\s/:@]{1,500})@/dg,
  /\b(?:Bearer|Basic) +(?<secret>[\w+/=.~-]{16,})/dg,
  /(?:pass(?:word|wd|phrase)?|pwd|secret|token|community|key)["']?=(?<secret>"[^"\n]*"|'[^'\n]*'|[^\s"',;&]+)/dgi,
  // A password may contain the characters that otherwise end a value.
  /(?:pass(?:word|wd|phrase)|secret|token)(?:[_.-]\w{1,20})?[ \t]*=[ \t]*(?<secret>"[^"\n]*"|'[^'\n]*'|\S+)/dgi,
  /(?:pass|pwd?|psk|community|key)(?:=|[ \t]+=[ \t]*)(?<secret>"[^"\n]*"|'[^'\n]*'|[^\s"',;&]+)/dgi,
  /(?<!\S)--?[\w-]{0,30}(?:pass(?:word|wd|phrase)?|secret|token|community|key) +(?<secret>"[^"\n]*"|'[^'\n]*'|[^\s-]\S*)/dgi,
  /(?:password|secret)\w{0,20} +(?:--value|-v) +(?<secret>\S+)/dgi,
  /(?<!\S)(?:-[uU]|--(?:proxy-)?user)[ =]+["']?[^\s:]{1,200}:(?<secret>\S+)/dg,
  // sudo logs whole command lines, and each program has its own option for a password.
  /\bCOMMAND=\S+ (?<secret>.+)/dg,
  /(?:passw(?:or)?d|passphrase|pwd|secret|token|community)["']: *(?<secret>"[^"\n]*"|'[^'\n]*')/dgi,
  // In a sentence, a colon after such a word is followed by more than one word.
  /(?:passw(?:or)?d|passphrase|pwd|secret|token|community): +(?<secret>\S+) *$/dgim,
  /(?<secret>\$(?:\d[a-z]?|g?y)\$[\w./$=,]{16,})/dg,
  /[?&#]code=(?<secret>[\w-]+)/dg,
  /(?<secret>prv_[\w-]{8,})/dg,
  /(?<secret>[\da-f]{32,})/dgi,
];

export type Span = readonly [start: number, end: number];

/** Returns the parts of a text that have the form of a secret. They may overlap. */
export function secretSpans(text: string): Span[] {
  const known = patterns.flatMap((pattern) =>
    Array.from(text.matchAll(pattern), ({ indices }): Span => indices?.groups?.["secret"] ?? [0, 0]),
  );
  const random = [...text.matchAll(/[\w+/-]{32,}=*/g)]
    .filter(([run]) => looksRandom(run))
    .map(({ index, 0: run }): Span => [index, index + run.length]);
  return [...known, ...random];
}

/** Distinguishes base64 from a path or a long name, most of whose letters form words. */
function looksRandom(run: string): boolean {
  const letters = run.replaceAll(/[^a-z]/gi, "").length;
  const inWords = run.match(/[A-Z]?[a-z]{4,}|[A-Z]{5,}/g)?.join("").length ?? 0;
  return /[a-z]/.test(run) && /[A-Z]/.test(run) && letters > run.length * 0.6 && inWords < letters * 0.5;
}
