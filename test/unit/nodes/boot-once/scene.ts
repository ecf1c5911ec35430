import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { defaultNodeFacingLimits, nodeFacing } from "../../../../server/admin/node-api/node-app.ts";
import { systemClock } from "../../../../server/base/lib/clock.ts";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { serveHead } from "../../../support/head/served-head.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

/** Returns the headers of an x86 kernel, an EFI program for the PE machine type `efi`, or both. */
export function programBytes({ linux = true, efi = 0x8664, isSigned = false } = {}): Buffer {
  const bytes = Buffer.alloc(5000);
  if (linux) bytes.write("HdrS", 0x202);
  if (efi === 0) return bytes;
  bytes.write("MZ");
  bytes.writeUInt32LE(0x40, 0x3c);
  bytes.write("PE", 0x40);
  bytes.writeUInt16LE(efi, 0x44);
  bytes.writeUInt16LE(0x20b, 0x58);
  bytes.writeUInt16LE(10, 0x9c);
  bytes.writeUInt32LE(6, 0xc4);
  bytes.writeUInt32LE(isSigned ? 1472 : 0, 0xec);
  return bytes;
}

/** Serves a head with the nodes n1 and n2, and its boot files on loopback. */
export async function bootOnceScene(t: TestContext) {
  const head = await serveHead(t);
  const { core, run } = head;
  await run("add-node", "n[1-2]", "--mac", "52:54:00:00:00:01+");
  t.mock.method(core.liveUpdates, "stateOf", async () => undefined);
  const none = () => [];
  core.setRunning({
    startedAtMs: 0,
    hasStarted: () => true,
    problems: () => [],
    components: none,
    leases: none,
    bootProblems: none,
  });
  const node = core.directory.byName("n1") ?? assert.fail();
  const { listener } = nodeFacing({ ...core, clock: systemClock, log: silentLog } as never, {
    ...defaultNodeFacingLimits,
    cacheBytes: 0,
  });
  const server = createServer((request, response) => {
    Object.defineProperty(request.socket, "remoteAddress", {
      value: request.headers["from"],
      configurable: true,
    });
    listener(request, response);
  }).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  /** Requests the path of a URL, as if from the address `from`. */
  const get = (url: string, from: string = node.ip, method = "GET"): Promise<Response> =>
    fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}${url.slice(url.indexOf("/boot/"))}`, {
      method,
      headers: { from },
    });
  const directory = temporaryDirectory(t);
  const file = (name: string, content: string | Uint8Array): string => {
    writeFileSync(join(directory, name), content);
    return join(directory, name);
  };
  const kernel = ["--kernel", file("linux", programBytes())];
  return {
    ...head,
    node,
    get,
    file,
    kernel,
    /** The flags of an installer with an answer file. */
    installer: [
      kernel,
      ["--initrd", file("initrd.gz", "INITRD"), "--kernel-argument", "url={{answerUrl}}"],
      ["--answer-file", file("preseed.cfg", "host {{node.name}} hash $6$secret\n")],
    ].flat(),
    script: async (from?: string) => (await get("/boot/52-54-00-00-00-01/script.ipxe", from)).text(),
    /** Returns the state of n1's order, after the writes that have begun. */
    state: async () => (await core.oneTimeOrders.replace([])) && core.oneTimeOrders.of(node.id)?.state,
    powerOn: (firmware: string): void =>
      core.tracker.record({
        kind: "offered",
        mac: node.macs[0] ?? assert.fail(),
        atMs: Date.now(),
        client: "firmware",
        firmware,
      }),
  };
}

/** Returns the URL of a file of a one-time boot in a script. */
export function urlIn(script: string, file: string): string {
  return new RegExp(`/boot/(?:[\\w-]+/)?once/\\w+/${file}\\b`).exec(script)?.[0] ?? assert.fail(script);
}
