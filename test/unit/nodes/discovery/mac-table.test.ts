import assert from "node:assert/strict";
import { test } from "node:test";
import { macTableOf } from "../../../../server/nodes/discovery/mac-table.ts";
import { portFinder } from "../../../../server/nodes/discovery/switch-table.ts";
import { snmprecOf } from "../../../../server/nodes/discovery/walk.ts";
import { replaySwitch } from "../../../support/hardware/snmprec.ts";

type Device = {
  /** The name and the ifType of each interface, by its index. The default type is Ethernet. */
  interfaces: Record<number, string | [string, number]>;
  up: number[];
  mapping: Record<number, number>;
  /** The port number of the machines 1, 2 and so on. */
  table?: number[];
  /** Further lines, below mib-2 unless they start with `1.2.840`. */
  more?: string[];
};

const macOf = (number: number): string => `52:54:00:00:00:0${number}`;

function snmprec({ interfaces, up, mapping, table = [], more = [] }: Device): string {
  const lines = [
    ...Object.entries(interfaces).flatMap(([index, entry]) => {
      const [name, type = 6] = [entry].flat();
      return [
        `31.1.1.1.1.${index}|4|${name}`,
        `2.2.1.3.${index}|2|${type}`,
        `2.2.1.8.${index}|2|${up.includes(Number(index)) ? 1 : 2}`,
      ];
    }),
    ...Object.entries(mapping).map(([number, index]) => `17.1.4.1.2.${number}|2|${index}`),
    ...table.map((number, at) => `17.7.1.2.2.1.2.1.82.84.0.0.0.${at + 1}|2|${number}`),
    ...more,
  ];
  return lines.map((line) => (line.startsWith("1.2.840") ? line : `1.3.6.1.2.1.${line}`)).join("\n");
}

const read = (device: Device, setting?: "bridge" | "interface") =>
  macTableOf(replaySwitch([["sw1.snmprec", snmprec(device)]]), setting);

/** Returns the ports of the machines 1, 2 and so on. */
function places(device: Device, setting?: "bridge" | "interface"): string[] {
  const { ports } = read(device, setting);
  return Array.from({ length: device.table?.length ?? 1 }, (_, at) =>
    ports.flatMap(({ name, macs }) => (macs.has(macOf(at + 1)) ? name : [])).join("+"),
  );
}

/** Returns the ports p1 to p8 with interface indexes and bridge ports that start at the given numbers. */
function eightPorts(firstIndex: number, firstNumber: number): Pick<Device, "interfaces" | "mapping"> {
  const steps = Array.from({ length: 8 }, (_, step) => step);
  return {
    interfaces: Object.fromEntries(steps.map((step) => [firstIndex + step, `p${step + 1}`])),
    mapping: Object.fromEntries(steps.map((step) => [firstNumber + step, firstIndex + step])),
  };
}

test("bridge ports are mapped to interfaces, and one stale entry does not matter", () => {
  const device = { ...eightPorts(3, 1), up: [3, 4, 7, 10], table: [1, 2, 5, 6, 8] };
  assert.deepEqual(places(device), ["p1", "p2", "p5", "p6", "p8"]);
});

test("a table of interface indexes is recognized by the links", () => {
  assert.deepEqual(places({ ...eightPorts(1, 0), up: [2, 3, 4], table: [2, 3, 4] }), ["p2", "p3", "p4"]);
  assert.deepEqual(places({ ...eightPorts(2, 1), up: [3, 6], table: [3, 6] }), ["p2", "p5"]);
  assert.deepEqual(places({ ...eightPorts(1001, 1), up: [1002], table: [1002] }), ["p2"]);
});

test("a table that fits both numberings is refused until portNumbers decides", () => {
  for (const firstNumber of [0, 2]) {
    const device = { ...eightPorts(1, firstNumber), up: [1, 2, 3, 4, 5, 6, 7, 8], table: [4, 5] };
    assert.throws(
      () => read(device),
      /two ways; look up 52:54:00:00:00:01 .* bridge if it is on p[35], or to interface if it is on p4$/,
    );
    assert.deepEqual(places(device, "interface"), ["p4", "p5"]);
    assert.deepEqual(places(device, "bridge"), firstNumber === 0 ? ["p5", "p6"] : ["p3", "p4"]);
  }
  // One port without a link is too little to overrule a mapping that follows the standard.
  assert.throws(() => read({ ...eightPorts(2, 1), up: [3, 4, 5], table: [3, 4, 5] }), /two ways/);
});

test("a mapping that is absent, incomplete or all zeros stands for equal numbers", () => {
  for (const mapping of [{}, { 1: 1 }, { 1: 0, 3: 0 }])
    assert.deepEqual(places({ ...eightPorts(1, 1), mapping, up: [1, 3], table: [1, 3] }), ["p1", "p3"]);
});

test("front-panel numbers count only if the position and the name of a port agree", () => {
  const mapping = { 901: 901, 902: 902 };
  const interfaces = { 1: ["Vlan1", 136], 901: "ge 1/0/1 : copper", 902: "ge 1/0/2 : fiber" };
  const device = { interfaces, mapping, up: [1, 901, 902], table: [1, 2] };
  assert.deepEqual(places(device), ["ge 1/0/1 : copper", "ge 1/0/2 : fiber"]);
  assert.equal(portFinder(read(device).ports)("ge1/0/2")[0].name, "ge 1/0/2 : fiber");
  assert.throws(
    () => read({ ...device, interfaces: { 901: "ge 1/0/2", 902: "ge 1/0/3" } }),
    /port numbers that match none of its ports, such as 1, 2/,
  );
});

test("a table that contradicts the links is refused", () => {
  const ports = eightPorts(101, 1);
  assert.throws(
    () => read({ ...ports, up: [101], table: [1, 4, 7] }),
    /addresses on ports without a link \(2 of 3\)/,
  );
  assert.throws(() => read({ ...ports, up: [101, 102, 103, 104], table: [2, 3, 4, 5] }), /off by one/);
  assert.throws(
    () => read({ ...ports, up: [105, 106, 108], table: [9, 6] }),
    /off by one.*; if the switch itself shows 52:54:00:00:00:02 on p6, set portNumbers to bridge$/,
  );
  const interfaces = { 1: "p1", 513: ["vlan.1", 135] };
  assert.throws(() => read({ interfaces, mapping: {}, up: [1, 513], table: [513] }), /none of its ports/);
});

test("static, expired and the switch's own addresses are no evidence against a numbering", () => {
  const status = (machine: number, value: number): string =>
    `17.7.1.2.2.1.3.1.82.84.0.0.0.${machine}|2|${value}`;
  const more = [status(2, 5), status(3, 2), "2.2.1.6.107|4x|525400000004"];
  const device = { ...eightPorts(101, 1), up: [101], table: [1, 3, 5, 7], more };
  assert.deepEqual(places(device), ["p1", "p3", "", "p7"]);
});

test("rows without a known port are set aside, and so are aggregates that are off by one", () => {
  const { interfaces, mapping } = eightPorts(101, 1);
  const device = {
    interfaces: { ...interfaces, 201: ["Po1", 161], 202: ["Po2", 161] },
    mapping: { ...mapping, 51: 201, 52: 202 },
    up: [101, 104, 201, 202],
    table: [1, 4, 52, 53, 0],
  };
  assert.deepEqual(places(device), ["p1", "p4", "", "", ""]);
  assert.deepEqual([...read(device).unplaced.values()], [52, 53, 0]);
});

test("the address is taken from the end of the row's index, or from its column", () => {
  const variants = [
    ["17.4.3.1.2.6.82.84.0.0.0.1|2|2"],
    ["17.4.3.1.1.17|4x|525400000001", "17.4.3.1.2.17|2|2"],
    // This row of Q-BRIDGE-MIB lacks a byte of the address.
    ["17.7.1.2.2.1.2.82.84.0.0.0.1|2|5", "17.4.3.1.2.82.84.0.0.0.1|2|2"],
  ];
  for (const more of variants) assert.deepEqual(places({ ...eightPorts(1, 1), up: [2, 5], more }), ["p2"]);
});

test("the members of an aggregate that have a link get its addresses", () => {
  const { interfaces, mapping } = eightPorts(1, 1);
  const device = (name: string, type: number, more: string[], others = {}): Device => ({
    interfaces: { ...interfaces, 100: [name, type], 200: ["Vlan1", 53], ...others },
    mapping: { ...mapping, 50: 100 },
    up: [1, 2, 4, 100, 101, 200],
    table: [50],
    more: [...more, "31.1.2.1.3.200.4|2|1", "31.1.2.1.3.200.100|2|1"],
  });
  const stack = (higher: number): string[] => [1, 2, 3].map((lower) => `31.1.2.1.3.${higher}.${lower}|2|1`);
  assert.deepEqual(places(device("Po1", 161, stack(100))), ["p1+p2+Po1"]);
  assert.deepEqual(places(device("Po1", 53, stack(100))), ["p1+p2+Po1"]);
  assert.deepEqual(places(device("ae0", 161, stack(101), { 101: ["ae0.0", 53] })), ["p1+p2+ae0"]);
  assert.deepEqual(places(device("Po1", 161, ["1.2.840.10006.300.43.1.2.1.1.13.2|2|100"])), ["p2+Po1"]);
  assert.equal(read(device("Po1", 161, [])).ports.at(-1).hasUnknownMembers, true);
});

test("a bare number does not stand for the lane of a breakout port", () => {
  const names = ["swp1s0", "swp1s1", "swp1s2", "swp1s3", "swp2", "et-0/0/4:3"];
  const find = portFinder(names.map((name) => ({ name, aliases: [], macs: new Set() })));
  assert.deepEqual(
    ["3", "2", "1", "swp1s3"].map((planned) => find(planned).map(({ name }) => name)),
    [[], ["swp2"], names.slice(0, 4), ["swp1s3"]],
  );
});

test("a recording keeps every byte of a value", () => {
  const values = ["a|b", " padded ", "", "two\nlines", "\u001B\u00FF"];
  const main = {
    ifName: new Map(values.map((text, at) => [String(at), Buffer.from(text, "latin1")])),
    ifType: new Map([["1", 6]]),
  };
  assert.deepEqual(replaySwitch([["sw1.snmprec", snmprecOf(main)]]).main, main);
});
