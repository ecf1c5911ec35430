import assert from "node:assert/strict";
import { test } from "node:test";
import { type Ipv4, ipv4ToNumber } from "../../../../server/base/lib/ipv4.ts";
import { AddressProbes } from "../../../../server/state/inventory/address-probes.ts";
import type { InventoryView } from "../../../../server/state/inventory/change.ts";
import { freeIps } from "../../../../server/state/inventory/free-addresses.ts";
import { configIn } from "../../../support/head/head-config.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

test("few rounds of probes find free addresses, and end even if every address replies", async (t) => {
  const site = configIn(temporaryDirectory(t));
  const offsetOf = (ip: Ipv4): number => ipv4ToNumber(ip) - ipv4ToNumber(site.subnet.base);
  async function choose(count: number, replies: (offset: number) => boolean) {
    const probed: Ipv4[] = [];
    const probes = new AddressProbes(async (ips) => {
      probed.push(...ips);
      return new Map(ips.filter((ip) => replies(offsetOf(ip))).map((ip) => [ip, {}]));
    });
    const view = { site, responderAt: probes.responderAt } as InventoryView;
    const near = Array.from({ length: count }, () => undefined);
    let plans = 0;
    const plan = async (): Promise<Ipv4[]> => {
      plans += 1;
      return freeIps(
        near,
        new Set(),
        view,
        () => false,
        (_, message) => assert.fail(message),
      );
    };
    const chosen = await probes.planAroundDevices(view, plan, (ips) => ips);
    assert.equal(new Set(probed).size, probed.length);
    return { first: offsetOf(chosen[0] as Ipv4), chosen: chosen.length, plans, probed: probed.length };
  }
  assert.deepEqual(await choose(150, () => false), { first: 2, chosen: 150, plans: 1, probed: 150 });
  assert.deepEqual(await choose(150, (at) => at < 4), { first: 4, chosen: 150, plans: 2, probed: 168 });
  assert.partialDeepStrictEqual(await choose(1, (at) => at < 100), { first: 100, plans: 4 });
  assert.partialDeepStrictEqual(await choose(1, () => true), { first: 2, plans: 6 });
});
