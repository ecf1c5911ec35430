import assert from "node:assert/strict";
import { test } from "node:test";
import { openTftp } from "./tftp-scene.ts";

const mac = "52-54-00-00-00-01";
const beside = `boot/${mac}/loader/pxelinux.cfg`;

/** Returns the directives under a label of a configuration, by keyword. */
function labelOf(config: string, label: string): Map<string, string> {
  const [, text = ""] = config.split(`LABEL ${label}\n`);
  const lines =
    text
      .split(/\nLABEL /)[0]
      ?.trim()
      .split("\n") ?? [];
  return new Map(lines.map((line) => [line.replace(/ .*/, ""), line.replace(/^\S+ /, "")]));
}

const pathOf = (url: string): string => new URL(url).pathname;

test("the PXELINUX that the head serves gets its configuration on the first request and uses HTTP", async (t) => {
  const { open, inventory, base } = await openTftp(t);
  await inventory.setNodes({ range: "n1", kernelArguments: ["quiet", "test=a;b$c"] });
  const config = (await open(`${beside}/4c4c4544-0000-2010-8020-80c04f202020`)) ?? "";
  const boot = labelOf(config, "boot");
  assert.match(config, /^DEFAULT boot$/m);
  assert.match(boot.get("APPEND") ?? "", new RegExp(`^root=.* quiet test=a;b\\$c BOOTIF=01-${mac}$`));
  const urls = [boot.get("LINUX") ?? "", ...(boot.get("INITRD") ?? "").split(",")];
  assert.equal(urls.length, 3);
  for (const url of urls) {
    assert.ok(url.startsWith(`${base}/boot/${mac}/`), url);
    assert.equal((await fetch(url)).status, 200, url);
  }
});

test("a PXELINUX from another server is identified by its MAC and uses TFTP for all files", async (t) => {
  const { open, fetched, events } = await openTftp(t);
  const config = (await open(`/pxelinux.cfg/01-${mac}`)) ?? "";
  const boot = labelOf(config, "boot");
  const urls = [boot.get("LINUX") ?? "", ...(boot.get("INITRD") ?? "").split(",")];
  assert.ok(
    urls.every((url) => url.startsWith("tftp://127.0.0.1/boot/")),
    urls.join(" "),
  );
  const files = await Promise.all(urls.map((url) => open(pathOf(url))));
  assert.match(files.join(" "), /vmlinuz file .*initrd\.img boot=/);
  for (const url of urls) fetched(pathOf(url), 5, 7);
  assert.deepEqual(
    events.map((event) => ("via" in event ? `${event.kind} ${event.via}` : event.kind)),
    ["kernel tftp", "initrd tftp", "overlay tftp"],
  );
  for (const name of ["4c4c4544-0000-2010-8020-80c04f202020", "0A4D0001", "0A4D", "default", "01-52-54"])
    assert.equal(await open(`pxelinux.cfg/${name}`), undefined, name);
});

test("a TFTP download keeps its slot while it makes progress", async (t) => {
  const clock = { ms: 0 };
  const { open, bootQueue, progresses } = await openTftp(t, { elapsedMs: () => clock.ms });
  const config = (await open(`/pxelinux.cfg/01-${mac}`)) ?? "";
  await open(pathOf(labelOf(config, "boot").get("LINUX") ?? ""));
  for (let minutes = 0; minutes < 5; minutes += 1) {
    clock.ms += 50_000;
    progresses[0]?.();
    assert.equal(bootQueue.counters().loading, 1);
  }
  clock.ms += 61_000;
  assert.equal(bootQueue.counters().loading, 0);
});

test("every configuration retries after a delay, with the same machine identity and protocol", async (t) => {
  const { open, images } = await openTftp(t);
  const stranger = "52-54-00-00-99-99";
  const guest = "52-54-00-00-88-88~n1";
  for (const [start, again] of [
    [`boot/${guest}/loader/pxelinux.cfg/01-x`, `tftp://127.0.0.1/boot/${guest}/loader/pxelinux.cfg/again`],
    [`pxelinux.cfg/01-${mac}`, `tftp://127.0.0.1/boot/${mac}/pxelinux.cfg/again`],
  ] as const) {
    const config = (await open(start)) ?? "";
    assert.equal(labelOf(config, "again").get("CONFIG"), again);
    assert.match(config, /^ONTIMEOUT again$/m);
    assert.match((await open(pathOf(again))) ?? "", /^DEFAULT boot$/m);
  }
  const unknown = (await open(`pxelinux.cfg/01-${stranger}`)) ?? "";
  assert.match(unknown, /^SAY .*provision add-node NAME --from-discovered 52:54:00:00:99:99$/m);
  images.clear();
  const told = [unknown, (await open(`${beside}/again`)) ?? ""];
  assert.match(told[1] ?? "", /^SAY .*provision build-image debian-13$/m);
  for (const config of told) {
    assert.match(config, /^DEFAULT again$/m);
    assert.match(config, /^TIMEOUT [1-9]\d+$/m);
    assert.match(config, /^TOTALTIMEOUT \d+$/m);
    // With NOESCAPE, PXELINUX would skip its prompt and therefore also the delay.
    assert.doesNotMatch(config, /NOESCAPE/);
    assert.match(labelOf(config, "again").get("CONFIG") ?? "", /\/pxelinux\.cfg\/again$/);
  }
});

test("U-Boot gets no configuration and starts no boot, so that it continues with GRUB", async (t) => {
  const { open, firmwares, bootQueue } = await openTftp(t);
  firmwares.set(mac.replaceAll("-", ":"), "uboot-arm64");
  for (const path of [`${beside}/01-${mac}`, `${beside}/default-arm`, `pxelinux.cfg/01-${mac}`])
    assert.equal(await open(path), undefined, path);
  assert.equal(bootQueue.counters().loading, 0);
  assert.match((await open(`/boot/${mac}/script.grub`)) ?? "", /^if linux /m);
});
