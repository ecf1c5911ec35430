import assert from "node:assert/strict";
import { test } from "node:test";
import { optionText } from "../../../../server/state/dhcp-options/option-text.ts";
import { AppError, formatError } from "../../../../server/base/lib/errors.ts";
import { configIn } from "../../../support/head/head-config.ts";
import { overlayWithoutPrograms } from "../../../support/nodes/overlay-files.ts";
import { serveHead } from "../../../support/head/served-head.ts";

const allOn = "networkServices: { dns: true, nat: true, ntp: true, logs: true }\n";
const relayed = "networks: [{ subnet: 10.9.2.0/24, router: 10.9.2.1 }]\n";

function clientView(extra: string): unknown {
  const { networks, options } = configIn("/tmp/state", extra);
  return [...networks.map(({ router, dns }) => [router, ...dns]), options.map(optionText)];
}

test("a configuration without networkServices gives clients nothing new", () => {
  assert.deepEqual(clientView(relayed), [[undefined], ["10.9.2.1"], []]);
});

test("clients use the services that are on", () => {
  assert.deepEqual(clientView(allOn + relayed), [
    ["10.9.0.1", "10.9.0.1"],
    ["10.9.2.1", "10.9.0.1"],
    ["ntp-servers=10.9.0.1"],
  ]);
});

test("configured servers take precedence over the head's", () => {
  const own = "router: 10.9.0.254\ndns: [10.9.0.53]\noptions: { ntp-servers: 10.9.0.123 }\n";
  assert.deepEqual(clientView(allOn + own), [["10.9.0.254", "10.9.0.53"], ["ntp-servers=10.9.0.123"]]);
});

test("invalid values are reported with their keys", () => {
  const errorsOf = (extra: string): string => {
    try {
      return JSON.stringify(configIn("/tmp/state", extra).networkServices);
    } catch (error) {
      assert.ok(error instanceof AppError);
      return error.errors.map(formatError).join("\n");
    }
  };
  assert.match(errorsOf("networkServices: { dnsForwarders: [10.9.0.1] }"), /dnsForwarders\.0: .* would loop/);
  assert.match(
    errorsOf("networkServices: { dnsForwarders: [dns.lan] }"),
    /dnsForwarders\.0: .* not an IP address/,
  );
  assert.match(
    errorsOf("networkServices: { nat: eth0, logMebibytes: 0 }"),
    /nat: expected true[^]*logMebibytes/,
  );
  assert.match(errorsOf(`${allOn}ports: { http: 8514 }`), /ports\.logs: must differ/);
  assert.match(errorsOf("ports: { http: 8514 }"), /"logs":false/);
  for (const [records, error] of [
    ["a: {}", /dnsRecords\.a: needs addresses, cname or srv/],
    ["a: { cname: b, addresses: [10.9.0.5] }", /an alias cannot have/],
    [
      "a: { cname: b }, b: { cname: a.cluster.lan }",
      /a\.cname: b is an alias[^]*b\.cname: a\.cluster\.lan is an alias/,
    ],
    ["a: { cname: nas.example.org }", /must name a host in cluster\.lan/],
    ["a: { cname: 10.9.0.5 }", /a\.cname: expected a host name/],
    ["a: { addresses: [nas] }", /addresses\.0: .* not an IP address/],
    ["a.cluster.lan: { cname: b }", /without the domain cluster\.lan/],
    ['"*": { cname: b }', /expected a lower-case name/],
    ["localhost: { cname: b }", /is reserved/],
    [`${"a.".repeat(122)}a: { cname: b }`, /longer than 253/],
    ["ldap: { srv: [{ target: b, port: 389 }] }", /must start with _SERVICE\._PROTOCOL/],
    ["_a._tcp: { srv: [{ target: b }] }", /srv\.0\.port: is missing/],
    ["_a._tcp: { srv: [{ target: b, port: 1 }] }, b: { cname: c }", /srv\.0\.target: b is an alias/],
    ["a: { addresses: 10.9.0.5 }, b: { cname: A }", /"a":{"addresses":\["10\.9\.0\.5"\]},"b":{"cname":"a"}/],
  ] as const)
    assert.match(errorsOf(`networkServices: { dnsRecords: { ${records} } }`), error);
});

test("a node cannot get the name of a DNS record", async (t) => {
  const { run, refuse } = await serveHead(t, "networkServices: { dnsRecords: { login: { cname: n1 } } }");
  assert.match(await refuse("add-node", "login"), /the name login is a DNS record/);
  assert.match(await run("add-node", "constructor"), /constructor/);
});

test("a node's overlay follows the services and the node's own options", async (t) => {
  const filesOf = async (extra: string, ...flags: string[]): Promise<Map<string, string>> => {
    const { core, run } = await serveHead(t, extra);
    await run("add-node", "n1", "--mac", "52:54:00:00:00:01", ...flags);
    const [node] = core.directory.nodes();
    assert.ok(node);
    return new Map(
      (await overlayWithoutPrograms(core, node)).map(({ path, content }) => [
        path,
        Buffer.from(content).toString(),
      ]),
    );
  };
  const paths = [
    "/etc/resolv.conf",
    "/etc/systemd/timesyncd.conf.d/provision.conf",
    "/etc/provision/logs.env",
  ];
  const textOf = (files: Map<string, string>): string => paths.map((path) => files.get(path) ?? "").join("");
  assert.equal(textOf(await filesOf("")), "");
  assert.match(
    textOf(await filesOf(allOn)),
    /^search cluster\.lan\nnameserver 10\.9\.0\.1\n[^]*NTP=10\.9\.0\.1\n[^]*TOKEN=[0-9a-f]{64}\n/,
  );
  assert.match(textOf(await filesOf(allOn, "--option", "ntp-servers=10.9.0.7")), /NTP=10\.9\.0\.7\n/);
});
