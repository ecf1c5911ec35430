import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { test, type TestContext } from "node:test";
import type { ScriptClient } from "../../../../server/netboot/boot/boot-script.ts";
import type { Ipv4 } from "../../../../server/base/lib/ipv4.ts";
import { kernelBytes, openBootRack } from "../../../support/netboot/boot-rack.ts";
import { serveHead } from "../../../support/head/served-head.ts";
import { until } from "../../../support/general/until.ts";

const imagePath = "/images/debian-13/20260101-00000000/0";

/** Opens a head whose cache forwards every request, unless `behave` has given it another behaviour for some paths. */
async function openCachedRack(t: TestContext, cacheTiming = {}) {
  let special: [RegExp, RequestListener] | undefined;
  const server = createServer((request, response) => {
    const path = request.url ?? "";
    if (special?.[0].test(path)) special[1](request, response);
    else {
      fetch(`${rack.base}${path}`)
        .then(async (answer) => response.writeHead(answer.status).end(await answer.bytes()))
        .catch(() => response.writeHead(502).end());
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const rack = await openBootRack(t, undefined, {
    cache: { address: "127.0.0.1" as Ipv4, port },
    cacheTiming: { checkMs: 20, surveyMs: 20, ...cacheTiming },
  });
  const stop = (): void => {
    server.close();
    server.closeAllConnections();
  };
  t.after(rack.close);
  t.after(stop);
  rack.caches.start();
  const script = (client: Partial<ScriptClient> = {}): string =>
    rack.bootScripts.preview(rack.node, { dialect: "ipxe", via: "http", family: "ipv4", ...client });
  const usesCache = (): boolean => script().includes(`${imagePath}/kernel`);
  await until("the cache is used", usesCache);
  const behave = (paths?: RegExp, listener: RequestListener = () => undefined): void => {
    special = paths && [paths, listener];
  };
  const problem = (pattern: RegExp): Promise<void> =>
    until(`${pattern}`, () => rack.caches.problemsOf(rack.node).some(({ message }) => pattern.test(message)));
  return { ...rack, name: `127.0.0.1:${port}`, script, usesCache, behave, problem, stop };
}

test("a boot through the cache has a complete timeline and releases its download slot", async (t) => {
  const rack = await openCachedRack(t);
  const script = await (await fetch(`${rack.base}/boot/52-54-00-00-00-01/script.ipxe`)).text();
  const urls = [...script.matchAll(/^(?:kernel|initrd) .*?(http:\S+)/gm)].map(([, url = ""]) => url);
  const fromHead = urls.map((url) => url.startsWith(`${rack.base}/`));
  assert.deepEqual(fromHead, [false, false, true, true, true, true]);
  assert.equal(rack.bootQueue.counters().loading, 1);
  const bodies = [];
  for (const url of urls.slice(0, 3)) bodies.push(await (await fetch(url)).text());
  assert.match(bodies[2] ?? "", /^boot=/);
  await until("the slot is free", () => rack.bootQueue.counters().loading === 0);

  await rack.tracker.flush();
  const events = await rack.store.eventsOfBoot(rack.tracker.lastBootOf(rack.node)?.id ?? 0);
  assert.deepEqual(
    events.map(({ event }) => [event.kind, "cache" in event ? event.cache : "head"]),
    [
      ["script", "head"],
      ["kernel", rack.name],
      ["initrd", rack.name],
      ["overlay", "head"],
    ],
  );
  // This fact keeps the version from being removed while the node runs it.
  assert.equal(rack.tracker.bootFactsOf(rack.node).image, "debian-13@20260101-00000000");
});

test("only iPXE and GRUB over HTTP and IPv4 are sent to the cache", async (t) => {
  const { script, name } = await openCachedRack(t);
  assert.ok(script({ dialect: "grub" }).includes(`if linux (http,${name})${imagePath}/kernel `));
  for (const client of [
    { dialect: "pxelinux" },
    { dialect: "grub", via: "tftp" },
    { family: "ipv6" },
  ] as const)
    assert.ok(!script(client).includes(name), JSON.stringify(client));
});

test("a root in RAM comes from the cache only if the node can verify it", async (t) => {
  const rack = await openCachedRack(t);
  const image = { ...rack.image, squashfs: rack.image.kernel };
  const verity = { rootHash: "0".repeat(64), dataBytes: 4096 };
  const argumentOf = (root: "ram" | "nfs", more = {}): string | undefined =>
    rack.bootPlans
      .argumentsOf({ mac: rack.node.macs[0]! }, rack.node, { image: { ...image, ...more }, root })
      .find((argument) => argument.startsWith("provision.cache="));
  assert.equal(
    argumentOf("ram", { verity }),
    `provision.cache=http://${rack.name}${imagePath}/root.squashfs`,
  );
  assert.equal(argumentOf("ram"), undefined);
  assert.equal(argumentOf("nfs", { verity }), undefined);
});

const changedKernel = Buffer.concat([kernelBytes.subarray(0, -1), Buffer.from("X")]);
const failures: readonly [string, RegExp, RequestListener, RegExp][] = [
  ["is another web server", /./, (_, response) => response.end("It works!"), /does not forward requests/],
  ["cannot reach the head", /./, (_, response) => response.writeHead(502).end(), /cannot reach the head/],
  ["hangs", /./, () => undefined, /does not work: no data for 1 s/],
  ["has a changed kernel", /kernel/, (_, response) => response.end(changedKernel), /kernel .* differs/],
  ["has a short initrd", /initrd/, (_, response) => response.end("init"), /initrd .* differs/],
  ["sends too much", /kernel/, (_, response) => response.write(Buffer.alloc(100_000)), /kernel .* differs/],
  ["stalls within a file", /initrd/, (_, response) => response.write("in"), /initrd .*: no data for 1 s/],
];
for (const [what, paths, listener, message] of failures) {
  test(`a cache that ${what} is not used until it recovers`, async (t) => {
    const rack = await openCachedRack(t, { silenceMs: 1000, idleMs: 20 });
    rack.behave(paths, listener);
    await rack.problem(message);
    assert.equal(rack.usesCache(), false);
    assert.equal(rack.caches.status().counters[`up.${rack.name}`], 0);
    rack.behave();
    await until("the cache is used again", rack.usesCache);
  });
}

test("boots make the head compare the files again, and a stopped cache is dropped", async (t) => {
  const rack = await openCachedRack(t, { whileBootingMs: 20 });
  rack.behave(/kernel/, (_, response) => response.end(changedKernel));
  await until("the cache is no longer used", () => !rack.usesCache());
  rack.stop();
  await rack.problem(/does not work: connection refused/);
});

test("a version that was built again under the same name has other URLs", async (t) => {
  const rack = await openCachedRack(t);
  rack.images.set("debian-13", { ...rack.image, builtAtMs: 7 });
  await until("the new build is used", () => rack.script().includes("/20260101-00000000/7/kernel"));
  assert.equal((await fetch(`${rack.base}${imagePath}/kernel`)).status, 404);
});

test("cache config allows the networks of one cache, and rejects bad input", async (t) => {
  const { run, refuse } = await serveHead(
    t,
    `networks:
  - { subnet: 10.1.0.0/24, cache: "http://10.1.0.5:8080/" }
  - { subnet: 10.2.0.0/24, cache: "10.1.0.5:8080" }
  - { subnet: 10.3.0.0/24, cache: 10.3.0.5 }
`,
  );
  const config = await run("cache", "config", "10.1.0.5", "--max-size", "2TB");
  assert.deepEqual(config.match(/(?<=allow )[^;]+/g), ["10.9.0.1", "10.1.0.0/24", "10.2.0.0/24"]);
  assert.match(config, /max_size=2000000000000 [^]*server 10\.9\.0\.1:8080;[^]*listen 8080 /);
  assert.match(await refuse("cache", "config"), /specify one of: 10\.1\.0\.5:8080, 10\.3\.0\.5/);
  assert.match(await refuse("cache", "config", "10.4.0.5"), /no network has the cache 10\.4\.0\.5/);
  await refuse("cache", "config", "10.3.0.5", "--directory", "/srv/a;b");
  for (const cache of [
    "https://10.9.0.5",
    "http://cache.lan",
    "10.9.0.5:70000",
    "10.9.0.5/path",
    "10.9.255.201",
  ])
    await assert.rejects(serveHead(t, `cache: "${cache}"\n`), /configuration|provision\.yaml/, cache);
});
