import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { readIpv4, readMac, readPrefixLength } from "../../../../server/base/lib/read-address.ts";
import { readHostName } from "../../../../server/state/model/host-name.ts";
import { parseClientId } from "../../../../server/state/model/machine-identity.ts";

describe("values that people write", () => {
  it("reads every unambiguous spelling of a MAC address", () => {
    for (const text of [
      "02:00:5E:0A:00:01",
      "2:0:5e:a:0:1",
      "02-00-5e-0a-00-01",
      "02 00 5e 0a 00 01",
      "02.00.5e.0a.00.01",
      "0200.5e0a.0001",
      "0200-5e0a-0001",
      "02005e-0a0001",
      "0x02005E0A0001",
      "\u00A002\u201300\u20135e\u20130a\u201300\u201301\u200B",
    ])
      assert.equal(readMac(text).value, "02:00:5e:0a:00:01", text);
  });

  it("explains why a MAC address is rejected", () => {
    for (const [text, cause] of [
      ["5.254E+11", /spreadsheet/],
      ["2590123456", /spreadsheet/],
      ["11:22:33:44:55:66", /group \(multicast\) address/],
      ["02:00:5e:0a:00:1", /write 02:00:5e:0a:00:01 if no digit is missing/],
      ["0:0:0:0:0:0", /all zeros/],
      ["02:00:5e:0a:00", /5 bytes instead of 6/],
      ["O2:00:5e:0a:00:01", /did you mean 02:00:5e:0a:00:01/],
      ["200.5e0a.1", /is not a MAC address/],
      ["020.05e.0a0.001", /is not a MAC address/],
      ["", /is not a MAC address/],
    ] as const)
      assert.match(readMac(text).error ?? "", cause, text);
  });

  it("reads an address with a prefix or with padding", () => {
    for (const text of ["10.0.1.11/24", "10.0.1.11/255.255.255.0", "010.000.001.011", " 10.00.01.11 "])
      assert.equal(readIpv4(text).value, "10.0.1.11", text);
    assert.deepEqual(["255.255.252.0", "255.0.255.0", "33"].map(readPrefixLength), [
      22,
      undefined,
      undefined,
    ]);
  });

  it("rejects an address that could be octal, or that is malformed", () => {
    assert.match(readIpv4("10.0.1.011").error ?? "", /octal; write 10\.0\.1\.11/);
    assert.match(readIpv4("192,168,100,101").error ?? "", /spreadsheet/);
    for (const text of ["10.1", "10.0.1.256", "10.0.1.1/", "10.0.1.1/99", "10.0.1.1/8/8", ""])
      assert.equal(readIpv4(text).value, undefined, text);
  });

  it("reads a client identifier with short bytes", () => {
    for (const text of ["1:2:0:5e:a:0:1", "01-02-00-5E-0A-00-01", "0102.005e.0a00.01", "0x0102005e0a0001"])
      assert.equal(parseClientId(text), "0102005e0a0001", text);
    assert.equal(parseClientId("102:05e"), undefined);
  });

  it("reads a host name in any case and with a domain", () => {
    for (const text of ["N001", "n001.cluster.lan", "n001.Cluster.lan."])
      assert.equal(readHostName(text).value, "n001");
    assert.match(readHostName("n_1").error ?? "", /did you mean n-1/);
    assert.match(readHostName("10.0.1.11").error ?? "", /is an address/);
  });
});
