import assert from "node:assert/strict";
import { test } from "node:test";
import type { ScriptClient } from "../../../../server/netboot/boot/boot-script.ts";
import { parseMac } from "../../../../server/base/lib/mac.ts";
import { clientAddresses, openTftp } from "./tftp-scene.ts";

const mac = parseMac("52:54:00:00:00:01");
assert.ok(mac);

/** Returns the head's addresses that appear in a script or configuration. */
function addressesIn(text: string | undefined): string[] {
  const found = (text ?? "").matchAll(/(?:https?:\/\/|tftp:\/\/|\((?:tftp|http),)(\[[^\]]+\]|[\d.]+|::1)/g);
  return [...new Set([...found].map((match) => (match[1] ?? "").replaceAll(/[[\]]/g, "")))];
}

const here = { ipv4: ["127.0.0.1"], ipv6: ["::1"] };

test("every loader's script uses the IP family of the request, even if a machine alternates families", async (t) => {
  const { bootScripts, open } = await openTftp(t);
  const clients = [
    { dialect: "ipxe", via: "http" },
    { dialect: "grub", via: "http" },
    { dialect: "grub", via: "tftp" },
    { dialect: "pxelinux", via: "http" },
    { dialect: "pxelinux", via: "tftp" },
  ] as const;
  for (const client of clients) {
    for (const family of ["ipv4", "ipv6", "ipv4"] as const) {
      const whole: ScriptClient = { ...client, family };
      const label = JSON.stringify(whole);
      const script = bootScripts.beginBoot({ mac }, clientAddresses[family], whole);
      assert.match(script, /kernel|linux/i, label);
      assert.deepEqual(addressesIn(script), here[family], label);
      assert.deepEqual(addressesIn(bootScripts.peek({ mac }, whole)), here[family], label);
      assert.deepEqual(
        addressesIn(bootScripts.retryScript({ mac }, whole)).filter((ip) => !here[family].includes(ip)),
        [],
      );
    }
  }
  for (const family of ["ipv4", "ipv6"] as const) {
    assert.deepEqual(addressesIn(await open(`boot/52-54-00-00-00-01/loader/grub.cfg`, family)), here[family]);
    assert.deepEqual(addressesIn(await open(`boot/52-54-00-00-00-01/script.grub`, family)), here[family]);
    assert.deepEqual(addressesIn(await open(`pxelinux.cfg/01-52-54-00-00-00-01`, family)), here[family]);
  }
});
