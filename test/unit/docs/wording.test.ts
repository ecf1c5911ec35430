import assert from "node:assert/strict";
import { globSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { pages, root } from "./markdown.ts";

/** Terms that readers cannot search for or understand, each with its replacement. The two aliases are allowed. */
const retiredTerms: readonly (readonly [RegExp, string])[] = [
  [/\banew\b/gi, "again, restart, recreate"],
  [/(?<!--)\bstrangers?\b/gi, "unknown machine"],
  [/\btwin\b/gi, "sandboxed head"],
  [/\bown\s+files\b/gi, "overlay"],
  [/(?<!lab\s|reconnect\|)\bmend(?:s|ed)?\b/gi, "fix, reconnect"],
  [/\bby\s+lot\b/gi, "at random"],
  [/\bwhoever\b/gi, "the client, the user"],
  [/\b(?:is|are|be|was|were)\s+told\b/gi, "is reported, is sent, is set"],
  [/\bword\s+counts\b/gi, "takes precedence"],
  [/\bothers'\s+jobs\b/gi, "remote jobs"],
  [/\bheard\s+of\b/gi, "seen, known"],
  [/\bprotocol\s+rooms?\b/gi, "protocol module"],
  [/\bis\s+another\s+than\b/gi, "differs from"],
];

/** Returns one message for each retired term in `text`. Lines that define or list an alias may use its old name. */
function retiredTermsIn(file: string, text: string): string[] {
  const checked = text.replaceAll(/^.*\balias(?:es)?\b.*$/gim, (line) =>
    line.replaceAll(/\b(?:mend|stranger)\b/g, ""),
  );
  return retiredTerms.flatMap(([pattern, replacement]) =>
    [...checked.matchAll(pattern)].map(({ 0: term, index }) => {
      const line = checked.slice(0, index).split("\n").length;
      return `${file}:${line}: replace "${term}" (${replacement})`;
    }),
  );
}

test("the check finds retired terms and accepts the aliases", () => {
  assert.equal(retiredTermsIn("a", "A Stranger is\ntold to mend it").length, 3);
  assert.deepEqual(retiredTermsIn("a", 'lab add --stranger\nlab mend\n.alias("mend")\namended'), []);
});

test("the documentation uses no retired term", () => {
  assert.deepEqual(
    pages.flatMap(({ file, text }) => retiredTermsIn(file, text)),
    [],
  );
});

test("the sources, scripts and templates use no retired term", () => {
  const files = globSync("{agent,common,images,scripts,server,templates,vagrant}/**", { cwd: root }).filter(
    (file) => statSync(join(root, file), { throwIfNoEntry: false })?.isFile(),
  );
  assert.ok(files.length > 500, `${files.length} files`);
  assert.deepEqual(
    files.flatMap((file) => retiredTermsIn(file, readFileSync(join(root, file), "utf8"))),
    [],
  );
});

test("the README has at most 120 lines", () => {
  const lines = readFileSync(join(root, "README.md"), "utf8").trimEnd().split("\n").length;
  assert.ok(lines <= 120, `README.md has ${lines} lines; move details to docs/`);
});
