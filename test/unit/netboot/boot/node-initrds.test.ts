import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import type { Ipv4 } from "../../../../server/base/lib/ipv4.ts";
import type { Mac } from "../../../../server/base/lib/mac.ts";
import { openBootRack } from "../../../support/netboot/boot-rack.ts";
import { until } from "../../../support/general/until.ts";
import { deviceAliases, hardwareWith, modulesIn, wholeInitrd } from "../../../support/images/whole-initrd.ts";
import { openTftp } from "./tftp-scene.ts";

type Rack = Awaited<ReturnType<typeof openBootRack>>;

const old = hardwareWith([deviceAliases.bnx2x], undefined, "bnx2x");
const urlsIn = (script: string): string[] =>
  [...script.matchAll(/^(?:kernel|initrd) .*?(http:\S+)/gm)].map(([, url = ""]) => url);

/** Gives the rack's image an initrd that the head can cut down, and returns the steps of a node's life. */
function lifeOf(rack: Rack, features = ["small"]) {
  writeFileSync(rack.image.initrd, wholeInitrd());
  rack.images.set("debian-13", { ...rack.image, initrdFeatures: ["tls", ...features] });
  const script = async (mac = "52-54-00-00-00-01"): Promise<string[]> =>
    urlsIn(await (await fetch(`${rack.base}/boot/${mac}/script.ipxe`)).text());
  const load = async ([, initrd = "", overlay = ""]: readonly string[]): Promise<string> => {
    const bytes = Buffer.from(await (await fetch(initrd)).bytes());
    assert.equal((await fetch(overlay)).status, 200);
    if (bytes.equals(wholeInitrd())) return "whole";
    return modulesIn(bytes)
      .filter((name) => name in deviceAliases)
      .join();
  };
  return {
    script,
    load,
    /** Does what a loader does. Returns `whole`, or the drivers in the small initrd. */
    boot: async (mac?: string): Promise<string> => await load(await script(mac)),
    report: (hardware: object = old): void => rack.initrds.reported(rack.node, hardware as typeof old),
    why: (): string => rack.initrds.findingsOf(rack.node, rack.images.get("debian-13")).join("\n"),
  };
}

async function knownNode(t: TestContext, options = {}, features?: string[]) {
  const rack = await openBootRack(t, undefined, options);
  t.after(rack.close);
  const life = lifeOf(rack, features);
  assert.equal(await life.boot(), "whole");
  life.report();
  return { ...life, rack };
}

for (const [change, hardware, drivers] of [
  ["new NIC with the driver tg3", hardwareWith([deviceAliases.tg3], undefined, "tg3"), "tg3"],
  [
    "new CPU GenuineIntel-6-106-6",
    hardwareWith([deviceAliases.bnx2x], "GenuineIntel-6-106-6", "bnx2x"),
    "bnx2x",
  ],
  [
    "new device PCI 8086:a182",
    hardwareWith([deviceAliases.bnx2x, deviceAliases.ahci], undefined, "bnx2x"),
    "ahci,bnx2x",
  ],
] as const)
  test(`a ${change} costs one retry`, async (t) => {
    const { boot, report, why } = await knownNode(t);
    assert.equal(await boot(), "bnx2x");
    assert.deepEqual([await boot(), await boot()], ["whole", "whole"]);
    assert.match(why(), /did not come up, so the head has sent the whole initrd/);
    report(hardware);
    assert.ok(why().includes(`its hardware has changed (${change})`), why());
    assert.equal(await boot(), drivers);
    assert.equal(why(), "");
  });

test("a NIC that the node has not reported gets the whole initrd at once", async (t) => {
  const { boot, why } = await knownNode(t);
  assert.equal(await boot("52-54-00-00-01-01"), "whole");
  assert.match(why(), /booted from the NIC 52:54:00:00:01:01, which it had not reported/);
});

test("a loader that fetches its script again has not failed", async (t) => {
  const { script, boot } = await knownNode(t);
  await script();
  assert.equal(await boot(), "bnx2x");
});

test("after two failures in a row without a change, only a new image version gets a small initrd", async (t) => {
  const { boot, report, why, rack } = await knownNode(t);
  const fail = async (): Promise<void> => {
    assert.deepEqual([await boot(), await boot()], ["bnx2x", "whole"]);
    report();
  };
  await fail();
  assert.equal(why(), "");
  await boot();
  report();
  await fail();
  await fail();
  assert.equal(await boot(), "whole");
  assert.match(why(), /gets the whole initrd of debian-13@20260101-00000000, because .* failed repeatedly/);
  report();
  rack.images.set("debian-13", {
    ...rack.image,
    version: "20260102-00000000",
    initrdFeatures: ["tls", "small"],
  });
  assert.equal(await boot(), "bnx2x");
});

test("boots that fail after their small initrd has reached the head do not stop small initrds", async (t) => {
  const { boot, report, rack } = await knownNode(t);
  for (let count = 0; count < 3; count += 1) {
    assert.equal(await boot(), "bnx2x");
    rack.nodeReports.phase(rack.node, { phase: "starting" });
    assert.equal(await boot(), "whole");
    report();
  }
});

test("a head that restarts during a retry remembers it, and the hardware", async (t) => {
  let rack = await openBootRack(t);
  t.after(() => rack.close());
  const restart = async () => {
    await rack.close();
    rack = await openBootRack(t, rack.state);
    return lifeOf(rack);
  };
  lifeOf(rack).report();
  assert.equal(await (await restart()).boot(), "bnx2x");
  assert.equal(await (await restart()).boot(), "whole");
});

test("the whole initrd is sent if the head, the image, the agent or the arguments require it", async (t) => {
  assert.equal(await (await knownNode(t, { smallInitrds: false })).boot(), "whole");
  assert.equal(await (await knownNode(t, {}, ["root-file"])).boot(), "whole");
  const earlier = await knownNode(t);
  earlier.report({ ...old, identifiers: undefined });
  assert.equal(await earlier.boot(), "whole");
  const { rack, boot } = await knownNode(t);
  rack.images.set("debian-13", {
    ...rack.image,
    initrdFeatures: ["tls", "small"],
    kernelArguments: ["rd.driver.pre=tg3"],
  });
  assert.equal(await boot(), "whole");
});

test("a small initrd that cannot be written is replaced by the whole one, which is no failure", async (t) => {
  const { rack, boot, why } = await knownNode(t);
  writeFileSync(join(rack.state, "initrds"), "");
  assert.deepEqual([await boot(), await boot(), why()], ["whole", "whole", ""]);
});

test("kexec and loaders on TFTP get the small initrd too", async (t) => {
  const tftp = await openTftp(t);
  const { report, load } = lifeOf(tftp);
  report();
  for (const name of ["script.grub", "pxelinux.cfg/again"]) {
    const script = (await tftp.open(`boot/52-54-00-00-00-01/${name}`)) ?? "";
    const opened = await tftp.open(/boot\/[^ ,]+\/initrd/.exec(script)?.[0] ?? "");
    assert.ok(!modulesIn(readFileSync(opened?.slice("file ".length) ?? "")).includes("tg3"), name);
  }
  const boot = tftp.bootScripts.beginKexec(tftp.node, "52:54:00:00:00:01" as Mac, "amd64");
  assert.equal(await load(boot.kind === "begun" ? Object.values(boot.sources[0] ?? {}) : []), "bnx2x");
});

test("a rack cache serves a small initrd under a name that its nginx accepts, once the head has compared it", async (t) => {
  const template = readFileSync(
    join(import.meta.dirname, "../../../../templates/cache/nginx.conf.hbs"),
    "utf8",
  );
  const accepted = new RegExp(`${/location ~ "(.*)\\z"/.exec(template)?.[1]}$|^/images/check$`);
  let isDamaged = true;
  const server = createServer(({ url = "" }, response) => {
    if (!accepted.test(url)) response.writeHead(404).end();
    else if (isDamaged && /\d{12}\/initrd/.test(url)) response.end("damaged");
    else
      fetch(`${rack.base}${url}`)
        .then(async (answer) => response.writeHead(answer.status).end(await answer.bytes()))
        .catch(() => response.writeHead(502).end());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const cache = { address: "127.0.0.1" as Ipv4, port: (server.address() as AddressInfo).port };
  const { rack, script, load } = await knownNode(t, { cache, cacheTiming: { checkMs: 20, surveyMs: 20 } });
  t.after(() => server.close().closeAllConnections());
  rack.caches.start();
  const problems = (): string => JSON.stringify(rack.caches.problemsOf(rack.node));
  await until("the damage is found", () => /a small initrd .* differs/.test(problems()));
  await until("the cache is used", () => rack.caches.status().counters["verified"] === 1);
  assert.match((await script())[1] ?? "", /\/images\/.*\/0\/initrd$/);
  isDamaged = false;
  await until("the cache is repaired", () => problems() === "[]");
  const urls = await script();
  assert.match(urls[0] ?? "", /\/images\/.*\/0\/kernel$/);
  assert.match(urls[1] ?? "", /\/images\/.*\/\d{12,}\/initrd$/);
  assert.equal(await load(urls), "bnx2x");
  assert.equal((await fetch(`${rack.base}/images/debian-13/20260101-00000000/0123/initrd`)).status, 404);
});
