import assert from "node:assert/strict";
import { existsSync, globSync, readFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { test } from "node:test";
import { type Page, pages, parsePage, root } from "./markdown.ts";

/** Returns the anchors that GitHub generates for the headings of a page. */
function anchorsOf({ prose }: Page): string[] {
  const slugs = [...prose.matchAll(/^#+ (.*)/gm)].map(([, heading = ""]) =>
    heading
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N} _-]/gu, "")
      .replaceAll(" ", "-"),
  );
  return slugs.map((slug, index) => {
    const earlier = slugs.slice(0, index).filter((other) => other === slug).length;
    return earlier === 0 ? slug : `${slug}-${earlier}`;
  });
}

function brokenLinks(page: Page): string[] {
  return [...page.prose.matchAll(/\]\(([^)\s]+)\)/g)]
    .map(([, link = ""]) => link)
    .filter((link) => {
      if (/^[a-z]+:/.test(link)) return false;
      const [path = "", anchor] = link.split("#");
      const file = join(dirname(page.file), path);
      const target = path === "" ? page : pages.find((other) => other.file === file);
      if (anchor === undefined) return !existsSync(join(root, file));
      return target === undefined || !anchorsOf(target).includes(anchor);
    });
}

/** Returns the repository paths in a page's code that do not exist. A path with an upper-case placeholder is not checked. */
function missingPaths({ codeLines, spans }: Page): string[] {
  const path =
    /(?<=^|[\s(=]|(?<![\w.])\.\/)(?:agent|common|docs|images|scripts|server|templates|test|vagrant)\/[\w./*-]*[\w*]/g;
  return [...codeLines, ...spans]
    .flatMap((code) => code.match(path) ?? [])
    .filter((found) => !/\/[A-Z]{2,}(?:\/|$)/.test(found) && globSync(found, { cwd: root }).length === 0);
}

/** Returns the references in a source text, such as `docs/PAGE.md`, `PAGE.md#ANCHOR` or `"HEADING" in PAGE.md`, that lead nowhere. */
function brokenReferences(source: string): string[] {
  const reference = /(?:"([^"\n]+)" in )?(?<![\w/.-])([\w-][\w/-]*\.md)\b(?:#([\w-]+))?/g;
  return [...source.matchAll(reference)]
    .filter(([, heading, path, anchor]) => {
      const target = pages.find(({ file }) => file === path || file === `docs/${path}`);
      if (target === undefined) return true;
      if (heading !== undefined) return !target.prose.includes(`# ${heading}\n`);
      return anchor !== undefined && !anchorsOf(target).includes(anchor);
    })
    .map(([found]) => found);
}

test("the checks find broken links, anchors and paths", () => {
  const text = `# A \`title\`: here

[1](#a-title-here) [2](#other) [3](../README.md) [4](absent.md) [5](limits.md#dhcp) [6](limits.md#absent) [7](https://example.org)
\`server/wiring/main.ts\`, \`server/absent.ts\`, \`images/NAME/image.yaml\`, \`/srv/images/other\`

    ./scripts/absent --flag
`;
  const page = parsePage("docs/example.md", text);
  assert.deepEqual(brokenLinks(page), ["#other", "absent.md", "limits.md#absent"]);
  assert.deepEqual(missingPaths(page), ["scripts/absent", "server/absent.ts"]);
});

test("the check finds broken references in source text", () => {
  const sound = ["docs/limits.md", "limits.md#dhcp", '"DHCP" in limits.md', "CONTRIBUTING.md"];
  const broken = ["docs/absent.md", "limits.md#absent", '"Absent" in docs/limits.md'];
  assert.deepEqual(brokenReferences([...sound, ...broken].join(", ")), broken);
});

test("every page, anchor and heading that a message, help text or comment names exists", () => {
  const folders = "agent,common,examples,images,packaging,scripts,server,templates,vagrant";
  const broken = globSync(`{${folders}}/**`, { cwd: root, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => resolve(root, parentPath, name))
    .flatMap((file) => brokenReferences(readFileSync(file, "utf8")).map((found) => `${file}: ${found}`));
  assert.deepEqual(broken, []);
});

test("every relative link and anchor exists", () => {
  assert.deepEqual(
    pages.flatMap((page) => brokenLinks(page).map((link) => `${page.file}: ${link}`)),
    [],
  );
});

test("every repository path in the documentation exists", () => {
  assert.deepEqual(
    pages.flatMap((page) => missingPaths(page).map((path) => `${page.file}: ${path}`)),
    [],
  );
});

test("no installed page links to the tests, which the packages leave out", () => {
  const installed = pages.filter(({ file }) => /^(?:docs\/|[^/]+$)/.test(file));
  const links = installed.flatMap(({ file, prose }) =>
    [...prose.matchAll(/\]\(([\w./-]+)[#)]/g)]
      .filter(([, path = ""]) => join(dirname(file), path).startsWith("test/"))
      .map(([, path]) => `${file}: ${path}`),
  );
  assert.deepEqual(links, []);
});
