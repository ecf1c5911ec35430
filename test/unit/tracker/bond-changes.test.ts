import assert from "node:assert/strict";
import { test } from "node:test";
import type { BondReport } from "../../../common/contract.ts";
import { bondChanges, bondTrouble, linkTroubles } from "../../../server/tracker/bond-changes.ts";

function bond(active: string | undefined, down: readonly string[] = [], failovers = 0): BondReport {
  const ports = ["zn1", "zn2", "zn3"].map((name) => ({ name, up: !down.includes(name), failures: 0 }));
  const up = down.length < ports.length;
  return {
    name: "bond0",
    mode: "active-backup",
    up,
    ports,
    failovers,
    ...(active === undefined ? {} : { active }),
  };
}

function news(before: BondReport | undefined, after: BondReport): string[] {
  const known = before === undefined ? undefined : [before];
  return bondChanges(known, [after]).map(({ change, message }) => `${change}: ${message}`);
}

test("a lost link is told once, with the failover that it causes, and its return", () => {
  const whole = bond("zn1");
  const cut = bond("zn2", ["zn1"], 1);
  assert.deepEqual(news(whole, cut), ["failover: failed over from zn1 to zn2", "degraded: no link on zn1"]);
  assert.deepEqual(news(cut, cut), []);
  assert.deepEqual(news(cut, bond("zn3", ["zn1", "zn2"], 2)), [
    "failover: failed over from zn2 to zn3",
    "degraded: no link on zn1, zn2",
  ]);
  assert.deepEqual(news(bond("zn3", ["zn1", "zn2"], 2), bond("zn3", ["zn2"], 2)), []);
  assert.deepEqual(news(cut, bond("zn2", [], 1)), ["recovered: all member NICs have link again"]);
});

test("there and back between two reports is a failover, too", () => {
  assert.deepEqual(news(bond("zn1"), bond("zn1", [], 2)), ["failover: failed over from zn1 to zn1"]);
});

test("a failover by way of no port at all is one, once it has come to a port", () => {
  // With ARP monitoring the ports that wait hear nothing either when the active one is cut: the driver finds them one by one.
  const none = bond(undefined, ["zn1", "zn2", "zn3"], 0);
  assert.deepEqual(news(none, bond("zn2", ["zn1"], 1)), ["failover: failed over to zn2"]);
  assert.deepEqual(news(none, bond("zn1", [], 0)), ["recovered: all member NICs have link again"]);
});

test("of the first report only what is bad is news", () => {
  assert.deepEqual(news(undefined, bond("zn1")), []);
  assert.deepEqual(news(undefined, bond("zn1", ["zn3"])), ["degraded: no link on zn3"]);
  assert.deepEqual(news(bond("zn1"), bond(undefined, ["zn1", "zn2", "zn3"])), [
    "degraded: no member NIC has link",
  ]);
});

test("what is wrong with a node's links: ports that are not there, bonds that are not whole", () => {
  assert.deepEqual(linkTroubles([bond("zn1")], []), []);
  assert.deepEqual(linkTroubles([bond("zn1", ["zn3"])], ["zn4"]), [
    "interface zn4: configured, but the node has no matching NIC",
    "bond bond0: no link on zn3",
  ]);
});

test("a bond is in trouble while a port has no link or it has no port", () => {
  assert.equal(bondTrouble(bond("zn1")), undefined);
  assert.equal(bondTrouble({ ...bond("zn1"), ports: [], up: false }), "has no member NICs");
});
