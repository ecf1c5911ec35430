import assert from "node:assert/strict";
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import type { StatusResponse } from "../../server/state/model/responses/head.ts";
import type { ServiceResponse } from "../../server/state/model/responses/services.ts";
import { bootLab, eventually, expectSuccess, imageStore } from "../support/lab/boot-lab.ts";
import { writeCertificate } from "../support/general/certificates.ts";
import { readFromHead } from "../support/head/head-socket.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { timeLimit } from "../support/general/time-limit.ts";

const { lab, on, json, provision, paths, waitForPhase } = bootLab();
const nodes = ["n001", "n002", "n003"];
const long = timeLimit(1800);

/** Each run of the server numbers its requests, so a request that arrives twice leaves a gap in the numbers that the clients see. */
const server = `import { createServer } from "node:http";
const run = crypto.randomUUID();
let count = 0;
createServer((request, response) => {
  const body = request.url === "/work" ? run + " " + ++count : "";
  request.resume().on("end", () => response.end(body));
}).listen(8080);`;

/** Python's http.client neither checks an idle connection nor repeats a request. */
const clients = `import http.client, itertools, os, ssl, sys, threading
stop = threading.Event()
def client(pause):
    connection = http.client.HTTPSConnection("10.77.0.1", context=ssl._create_unverified_context(), timeout=120)
    for method in itertools.cycle(["GET", "POST"]):
        if stop.wait(pause): return
        try:
            connection.request(method, "/work", "x" * 2000 if method == "POST" else None)
            response = connection.getresponse()
            line = f"{response.status} {response.read().decode()}"
        except Exception as error:
            line = f"{method} {error!r}"
            connection.close()
        os.write(1, f"{line}\\n".encode())
for pause in (0.2, 0.3, 1, 5, 40): threading.Thread(target=client, args=(pause,)).start()
sys.stdin.read()
stop.set()`;

const succeed = async (...words: string[]) => expectSuccess(await provision(...words), words);
const inLab = (...argv: string[]) => execa("ip", ["netns", "exec", paths.namespace, ...argv]);
const startServer = (node: string): Promise<string> =>
  on(node, "setsid /usr/local/bin/node /shared/server.mjs </dev/null >/tmp/server.log 2>&1 &");
const waitForState = (node: string, ...states: string[]): Promise<true> =>
  eventually(`${node} is ${states.join(" or ")} in the service`, 600, async () => {
    const { backends } = await readFromHead<ServiceResponse>(paths.socket, "/api/v1/services/web");
    return backends.some((each) => each.node === node && states.includes(each.state)) || undefined;
  });

before(async () => {
  const options = ["--nodes", "3", "--firmware", "bios", "--image", "busybox", "--image-store", imageStore];
  expectSuccess(await lab("up", ...options), ["lab up"]);
  writeFileSync(join(paths.shared, "server.mjs"), server);
  await Promise.all(nodes.map(startServer));
}, long);

after(() => lab("down"));

test(
  "no request fails or arrives twice during a renewal, a new service, a restart and a rollout",
  long,
  async (t) => {
    const directory = temporaryDirectory(t);
    const { both: certificate } = writeCertificate(directory, "first.test");
    const backends = ["--nodes", "all", "--port", "8080"];
    await succeed("add-service", "web", ...backends, "--listen", ":443", "--certificate", certificate);
    for (const node of nodes) await waitForState(node, "up", "busy");
    const load = inLab("python3", "-c", clients);
    t.after(() => void load.stdin.end());

    renameSync(writeCertificate(directory, "second.test").both, certificate);
    await eventually("the renewed certificate is served", 120, async () => {
      const { stderr } = await inLab("curl", "-skv", "--noproxy", "*", "https://10.77.0.1/");
      return stderr.includes("second.test") || undefined;
    });
    await succeed("add-service", "other", ...backends, "--listen", ":81");
    const { pid } = await json<StatusResponse>("status");
    process.kill(pid, "SIGTERM");
    await eventually("the head has stopped", 120, async () => {
      const { stdout } = await execa("ps", ["-o", "stat=", "-p", String(pid)], { reject: false });
      return /^(?:Z|$)/.test(stdout) || undefined;
    });
    expectSuccess(await lab("head", "start"), ["lab head start"]);

    // The wave could hold all three nodes. The application starts some time after each boot.
    for (const node of nodes) await waitForPhase(node, 120, "up");
    const restarts = nodes.map(async (node) => {
      await waitForState(node, "drained");
      await waitForState(node, "down");
      await waitForPhase(node, 600, "up");
      await startServer(node);
    });
    await Promise.all([succeed("reboot", "all", "--batch", "100%"), ...restarts]);

    load.stdin.end();
    const lines = (await load).stdout.split("\n");
    t.diagnostic(`${lines.length} requests`);
    assert.deepEqual(
      lines.filter((line) => !line.startsWith("200 ")),
      [],
    );
    const runs = Map.groupBy(
      lines.map((line) => line.split(" ")),
      ([, run]) => run,
    );
    assert.equal(runs.size, 2 * nodes.length);
    for (const responses of runs.values())
      assert.equal(Math.max(...responses.map(([, , count]) => Number(count))), responses.length);
  },
);
