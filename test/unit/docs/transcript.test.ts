import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { execa } from "execa";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { checkTranscript, matches } from "../../support/manual/transcript.ts";

test("output may differ from the page only in times, identifiers, spaces and omitted parts", () => {
  for (const [shown, output] of [
    ["built a@20270104-0123abcd in 5 min 3 s", "built a@20280203-ffffffff in 9.5 s"],
    ["1  2027-01-04 09:05:59  root", "1 2028-11-30 23:00:00 root"],
    ["a\n…\nd", "a\nb\nc\nd"],
    ["a … d\n…", "a b c d"],
  ])
    assert.ok(matches(shown, output), shown);
  for (const [shown, output] of [
    ["n001 up", "n001 lost"],
    ["2 nodes", "3 nodes"],
    ["52:54:00:12:34:01", "52:54:00:12:34:02"],
    ["10.0.1.2", "10.0.1.3"],
    ["a", "a\nwarning"],
    ["", "warning"],
    ["a … d", "a\nd"],
  ])
    assert.ok(!matches(shown, output), shown);
});

function pageWith(t: TestContext, transcript: string) {
  const directory = temporaryDirectory(t);
  const file = join(directory, "page.md");
  writeFileSync(file, `\`\`\`text title="list"\none\n\`\`\`\n\n\`\`\`console\n${transcript}\`\`\`\n`);
  const run = async ({ text }) => {
    const { stdout, exitCode } = await execa("sh", ["-c", text], { cwd: directory, reject: false });
    return { output: stdout, exitCode };
  };
  return { file, check: (scene = {}) => checkTranscript(file, { directory, run, ...scene }) };
}

test("a page fails if a command fails, prints something else, or is gone", async (t) => {
  await pageWith(t, "$ cat \\\n  list\none\n$ cat <<'EOF'\n$ two\nEOF\n…\n").check();
  await assert.rejects(pageWith(t, "$ cat list\ntwo\n").check(), /shown\ntwo\n--- now\none/);
  await assert.rejects(pageWith(t, "$ false\n").check(), /exit status 1/);
  await pageWith(t, "$ false\n").check({ exitCodes: { false: 1 } });
  await assert.rejects(pageWith(t, "$ true\n").check({ exitCodes: { false: 1 } }), /lacks these commands/);
});

test("UPDATE_GOLDEN writes the changed output into the page", async (t) => {
  const { file, check } = pageWith(t, "$ cat list\n$ seq 3\n1\n…\n$ echo new\nold\n");
  process.env["UPDATE_GOLDEN"] = "1";
  t.after(() => delete process.env["UPDATE_GOLDEN"]);
  await check();
  assert.match(readFileSync(file, "utf8"), /list\none\n\$ seq 3\n1\n…\n\$ echo new\nnew\n```\n$/);
});
