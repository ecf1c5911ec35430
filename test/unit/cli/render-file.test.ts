import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { test } from "node:test";
import { runCommandLine } from "../../../server/cli/command-line.ts";
import { serveHead } from "../../support/head/served-head.ts";

test("render --file prints the exact bytes of one file, and nothing of a secret", async (t) => {
  const { config, run, refuse, write } = await serveHead(t);
  const contents = {
    text: Buffer.from("\uFEFF a\r\n\u001B[1m\n\n "),
    binary: Buffer.of(0, 255, 10),
    empty: Buffer.of(),
  };
  await run("add-node", "n1");
  for (const [name, content] of Object.entries(contents)) {
    const source = write(name, "");
    writeFileSync(source, content);
    await run("set-node", "n1", "--setting", `files./etc/${name}.content=@${source}`);
  }
  const print = async (path: string, isTTY = false): Promise<Buffer> => {
    const chunks: Buffer[] = [];
    const stdout = { isTTY, write: (data: string) => chunks.push(Buffer.from(data)) };
    await runCommandLine(["render", "n1", "--file", path, "--config", config], {
      streams: { stdin: {}, stdout, stderr: stdout },
      env: {},
      interrupt: () => new AbortController().signal,
      finishUnread: () => undefined,
      setExitStatus: () => undefined,
    });
    return Buffer.concat(chunks);
  };
  for (const [name, content] of Object.entries(contents))
    assert.deepEqual(await print(`/etc/${name}`), content);
  assert.equal(String(await print("etc/hostname")), "n1\n");
  assert.match(String(await print("/etc/text", true)), /\\u001b\[1m/);
  await assert.rejects(print("/etc/binary", true), /is not text/);
  assert.match(
    await refuse("render", "n1", "--file", "hostname"),
    /has no file hostname[^]*similar path \/?etc\/hostname/,
  );

  await run(
    "set-node",
    "n1",
    "--setting",
    "files./etc/text.secret=true",
    "--setting",
    "files./etc/other.link=/tmp",
  );
  assert.match(await refuse("render", "n1", "--file", "/etc/text"), /is secret/);
  assert.match(await refuse("render", "n1", "--file", "/etc/other"), /is a link to \/tmp/);
  const { files } = JSON.parse(await run("render", "n1", "--file", "/etc/text", "--json"));
  assert.deepEqual(Object.keys(files[0]), ["path", "mode", "bytes", "secret"]);
});
