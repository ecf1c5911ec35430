import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { execa } from "execa";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const script = join(import.meta.dirname, "../../../../images/common/dracut/96provision/provision-fetch.sh");
const content = Buffer.from(Array.from({ length: 300_000 }, (_, index) => (index * 7) % 251));

type Answer = (request: http.IncomingMessage, response: http.ServerResponse) => void;

/** The head's side, answering each request by the next of these; what was asked for comes back. */
async function fetching(t: TestContext, answers: readonly Answer[]) {
  const ranges: (string | undefined)[] = [];
  const server = http.createServer((request, response) => {
    const answer = answers[ranges.length] ?? refuse;
    ranges.push(request.headers.range);
    answer(request, response);
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close());
  const { port } = server.address() as AddressInfo;
  const file = join(temporaryDirectory(t), "root.squashfs");
  // The script's watchdog leaves a `sleep 30` behind, which would hold a pipe on stdout open.
  const run = () =>
    execa("bash", [script, `http://127.0.0.1:${port}/boot/x/root.squashfs`, file], {
      reject: false,
      stdout: "ignore",
    });
  return { file, run, ranges };
}

const refusal = "the image is no longer in the store\n";
const refuse: Answer = (_, response) =>
  response.writeHead(404, { "content-length": refusal.length }).end(refusal);

const whole: Answer = (_, response) => {
  response.writeHead(200, { etag: '"one"', "content-length": content.length }).end(content);
};

const cutAfter =
  (bytes: number): Answer =>
  (_, response) => {
    response.writeHead(200, { etag: '"one"', "content-length": content.length });
    response.write(content.subarray(0, bytes), () => response.destroy());
  };

const rest: Answer = (request, response) => {
  const from = Number(/^bytes=(\d+)-$/.exec(request.headers.range ?? "")?.[1]);
  assert.equal(request.headers["if-range"], '"one"');
  response
    .writeHead(206, { etag: '"one"', "content-length": content.length - from })
    .end(content.subarray(from));
};

describe("the initrd's download of a root", () => {
  it("has every byte", async (t) => {
    const { file, run, ranges } = await fetching(t, [whole]);
    const { exitCode, stderr } = await run();
    assert.deepEqual([exitCode, stderr, ranges], [0, "", [undefined]]);
    assert.ok(readFileSync(file).equals(content));
  });

  it("goes on where it was cut off", async (t) => {
    const { file, run, ranges } = await fetching(t, [cutAfter(100_000), rest]);
    const first = await run();
    assert.equal(first.exitCode, 1);
    assert.match(first.stderr, /interrupted after \d+ of 300000 bytes$/);
    assert.equal((await run()).exitCode, 0);
    assert.match(ranges[1] ?? "", /^bytes=[1-9]\d*-$/);
    assert.ok(readFileSync(file).equals(content));
  });

  it("reports a reset connection as an interruption, not as a lack of memory", async (t) => {
    const reset: Answer = (request, response) => {
      response.writeHead(200, { etag: '"one"', "content-length": content.length });
      response.write(content.subarray(0, 1000));
      const poll = setInterval(() => {
        if (!existsSync(file) || readFileSync(file).length < 1000) return;
        clearInterval(poll);
        request.socket.resetAndDestroy();
      }, 10);
    };
    const { file, run } = await fetching(t, [reset]);
    assert.match((await run()).stderr, /the transfer was interrupted after 1000 of 300000 bytes$/);
  });

  it("refuses a file that does not fit before it downloads any of it", async (t) => {
    const huge: Answer = (_, response) => {
      response.writeHead(200, { "content-length": 2 ** 52 });
      response.write(content.subarray(0, 1000), () => response.destroy());
    };
    const { file, run } = await fetching(t, [huge]);
    assert.match((await run()).stderr, /out of memory: (\d+) of \1 bytes are missing, and only \d+ bytes/);
    assert.equal(readFileSync(file).length, 0);
  });

  it("begins anew when the head has another file now", async (t) => {
    const { file, run } = await fetching(t, [cutAfter(100_000), whole]);
    await run();
    assert.equal((await run()).exitCode, 0);
    assert.ok(readFileSync(file).equals(content));
  });

  it("does not take what is there for part of it unless it knows of what", async (t) => {
    const { file, run, ranges } = await fetching(t, [whole]);
    writeFileSync(file, "something else");
    assert.equal((await run()).exitCode, 0);
    assert.deepEqual(ranges, [undefined]);
    assert.ok(readFileSync(file).equals(content));
  });

  it("tells what the head said, and keeps no part of it", async (t) => {
    const { file, run } = await fetching(t, []);
    const { exitCode, stderr } = await run();
    assert.equal(exitCode, 1);
    assert.match(stderr, /HTTP status 404: the image is no longer in the store$/);
    assert.equal(existsSync(file), false);
  });
});
