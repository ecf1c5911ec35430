// This file needs its own process, because it changes the working directory.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { describeError, exitStatusOfError } from "../../../../server/cli/output/errors.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { provisionOrThrow } from "../../cli/in-process.ts";

process.chdir(join(import.meta.dirname, "samples"));

/** Runs a command. `text` has its output on one line, with `~` for the common start of the samples' MAC addresses. */
async function provision(line: string): Promise<{ status: number; text: string }> {
  const { status, stdout, stderr } = await provisionOrThrow(line.split(" ")).catch((error: unknown) => ({
    status: exitStatusOfError(error),
    stdout: "",
    stderr: describeError(error),
  }));
  return { status, text: `${stdout} ${stderr}`.replaceAll(/\s+/g, " ").replaceAll("02:00:5e:0a:00:", "~") };
}

function includesAll(text: string, parts: readonly string[]): void {
  for (const part of parts) assert.ok(text.includes(part), `expected ${part} in: ${text}`);
}

const n001 = "n001: macs: [~01] ip: 10.0.1.11";
const two = "n[001-002]: macs: [~01+] ip: 10.0.1.11+";
const birchAndCedar = "birch: macs: [~01] ip: 10.0.1.11 cedar: macs: [~02] ip: 10.0.1.12";

/** The arguments of `import`, and what its output must contain. */
const imports: readonly (readonly [string, ...string[]])[] = [
  [
    "csv-excel-number-mac.csv",
    "n001 2590123456, n002 5.254E+11: is a number: a spreadsheet",
    "2 without MAC",
  ],
  ["csv-group-all.csv", "groups: [compute]", "all is built in"],
  ["csv-group-with-blank.csv", "groups: [login-node]", "changed: login node -> login-node"],
  ["csv-hash-column.csv --strict", n001],
  ["csv-hash-error-cell.csv", two],
  ["csv-hash-header.csv --strict", n001],
  ["csv-header-spellings.csv --strict", "birch: macs: [~01] ip: 10.0.1.11"],
  ["csv-ip-as-host.csv", "node-10-0-1-[11-12]: macs: [~01+] ip: 10.0.1.11+"],
  ["csv-ip-spellings.csv --strict", two],
  ["csv-mac-spellings.csv --strict", "n[001-008]: macs: [~01+] ip: 10.0.1.11+"],
  ["csv-no-header.csv --strict", n001],
  ["csv-node-number.csv", birchAndCedar],
  ["csv-one-bad-mac.csv", n001, "lost: n001 ~0: "],
  ["csv-placeholder.csv --strict", `version: 1 nodes: ${two} csv-placeholder.csv: 2 nodes`],
  ["csv-prefixed-columns.csv", n001, "bmc: {address: 10.0.9.11}"],
  ["csv-prefixed-columns.csv --column ip=bmc_ip", "ip: 10.0.9.11"],
  ["csv-range-row.csv --strict", "n[001-004]: macs: [~01+] ip: 10.0.1.11+"],
  ["csv-row-per-port-merged.csv --strict", "n001: macs: [~01, ~02] ip: 10.0.1.11", "a further NIC"],
  ["csv-switch-port.csv --strict", "relayPort: sw1/Gi1/0/1", "relayPort: sw2/Gi1/0/1"],
  ["csv-title-row.csv --strict", n001],
  ["csv-utf16.txt --strict", n001],
  ["csv-workbook.xlsx --strict", n001],
  ["pipe-slow.csv", two],
  [
    "isc-bootfile-option.conf",
    "options: {root-path: 10.0.1.2:/srv/old-root}",
    "option bootfile-name: the head selects",
  ],
  ["isc-deny-booting.conf isc-short-mac.conf", "retired1: the old server refuses", "nodes: 1 "],
  ["isc-fixed-by-name.conf", "ip: unknown # was n001.rack.example", "plan and apply refuse"],
  ["isc-fixed-by-name.conf other-hosts.txt --from isc", n001],
  ["isc-host-in-pool.conf --strict", n001],
  ["isc-host-label.conf", birchAndCedar],
  ["isc-include.conf --strict", n001],
  ["isc-key.conf", n001, "irrelevant: key ddns-key: "],
  ["isc-leases-deleted.conf --strict", "nodes: n001: macs: [~77] ip: 10.0.1.11 nodes: 1 "],
  [
    "isc-options.conf --strict",
    'time-offset: "4294949296" routers: 10.0.1.254',
    '"44": hex:0a000102',
    "10.9.0.0/16 by 10.0.1.254",
  ],
  ["isc-relay-port.conf", "agent.circuit-id ge-0/0/1", "relayPort"],
  ["isc-same-label.conf", n001, "bmc: {mac: 02:00:5e:0b:00:01, address: 10.0.1.111}", "nodes: 1 "],
  ["isc-short-client-id.conf --strict", "clientIds: [01:~01]"],
  ["isc-short-mac.conf --strict", n001],
  ["isc-two-ports.conf --strict", "n001: macs: [~01, ~02] ip: 10.0.1.11"],
  [
    "dnsmasq-lease-like-name.conf --strict",
    two,
    "changed: infinite, 12h: ",
    "(0 without MAC, 0 without address)",
  ],
  ["dnsmasq-multicast-mac.conf", "group (multicast) address"],
  ["dnsmasq-name-in-hosts.conf --strict", n001],
  ["dnsmasq-options.conf", "ntp-servers: 10.0.1.2", "classless-routes: 10.9.0.0/16 by 10.0.1.254"],
  ["dnsmasq-quoted-comma.conf --strict", 'root-path: "10.0.1.2:/srv/root,vers=3"}'],
  ["dnsmasq-same-label.conf", "n1-rack1: macs: [~01] ip: 10.0.1.11 n1-rack2: "],
  ["dnsmasq-two-lines.conf", "n002: macs: [~02] ip: 10.0.1.12 groups: [gpu]", "nodes: 2 "],
  ["dnsmasq-zero-address.conf", "compute: {}", "0.0.0.0 means the dnsmasq server itself"],
  ["ww-first-device-bond.conf", n001, "lost: n001 bond0 10.0.2.11"],
  ["ww-image-names.conf", "image: rocky-9", "image: rocky9-gpu"],
  ["ww-infiniband.conf", n001, "infiniband: {ib0: {addresses: [10.0.8.11/24]}}", "eth1 10.0.9.11"],
  ["ww-kernel-args-override.conf", "default: {}", 'kernelArguments: ["console=ttyS1,115200"]'],
  ["ww-negated-arg.conf", "default: {}", "kernelArguments: [quiet]"],
  ["ww-primary-bond.conf", "ip: 10.0.1.11", "bonds: {bond0: {ports: [en1, en2]}}"],
  ["other-ethers.txt other-hosts.txt --strict", two],
  ["other-hosts.txt", "n[001-002]: ip: 10.0.1.11+"],
  ["other-xcat.stanza --strict", `${n001} groups: [compute]`],
  ["other-kea.json --strict", n001],
  ["other-cobbler.json --strict", `${n001} groups: [compute]`],
  ["other-grendel.json --strict", n001],
];

const refusals: readonly (readonly [string, number, string])[] = [
  ["isc-missing-semicolon.conf", 2, ":2: a statement does not end with ;"],
  ["isc-empty.conf --from isc --strict", 1, "no machines found"],
  ["other-ethers.txt --from dnsmasq", 2, "is not a dnsmasq file; it looks like an ethers file"],
  ["other-hosts.txt --from dnsmasq", 2, "it looks like a hosts file"],
  ["other-xcat.stanza --from dnsmasq", 2, "it looks like an xCAT stanza file"],
  ["other-kea.json --from warewulf", 2, "it looks like a Kea configuration"],
  ["other-cobbler.json --from warewulf", 2, "it looks like a Cobbler file"],
  ["other-grendel.json --from warewulf", 2, "it looks like a Grendel file"],
  ["pipe-slow.csv --from dnsmasq", 2, "it looks like a table"],
  ["cluster-plan-hides-values.yaml", 2, "is already a cluster file"],
  ["pipe-slow.csv --column name=Label", 2, "the columns are: name, mac, ip"],
  ["csv-workbook.xlsx --sheet b", 2, "its sheets are: a"],
  ["/dev/zero", 2, "exceeds the limit"],
];

describe("importing sample files", () => {
  for (const [line, ...parts] of imports) {
    it(`import ${line}`, async () => {
      const { status, text } = await provision(`import ${line}`);
      assert.equal(status, 0, text);
      includesAll(text, parts);
      assert.doesNotMatch(text, /aW52ZW50ZWQ/, "a key's secret is printed");
    });
  }
  for (const [line, status, message] of refusals) {
    it(`import ${line} is refused`, async () => {
      const result = await provision(`import ${line}`);
      assert.equal(result.status, status, result.text);
      includesAll(result.text, [message]);
    });
  }
});

it("another encoding must be named for a value, and then applies to included files too", async (t) => {
  const directory = temporaryDirectory(t);
  const [main, included] = [join(directory, "dhcpd.conf"), join(directory, "included.conf")];
  writeFileSync(main, 'include "included.conf";\n');
  writeFileSync(
    included,
    '# Größe\nhost n001 { hardware ethernet 02:00:5e:0a:00:01; fixed-address 10.0.1.11; option root-path "/größe"; }\n',
    "latin1",
  );
  const refused = await provision(`import ${main} --from isc`);
  assert.equal(refused.status, 2);
  includesAll(refused.text, [`${included}:`, "encoding of a value is not UTF-8", "--encoding"]);
  for (const file of [main, included])
    includesAll((await provision(`import ${file} --from isc --encoding latin1`)).text, [n001]);
  includesAll((await provision(`import ${main} --encoding klingon`)).text, ["Expected a name such as"]);
});

/** Returns a function that runs commands on an empty inventory, and checks their status and output. `%` is a temporary directory. */
function emptyHead(t: TestContext) {
  const directory = temporaryDirectory(t);
  const config = `interface: eth9\naddress: 10.0.1.1/24\nsubnet: 010.000.001.000/24\npool: 10.0.1.200-10.0.1.250\nsocket: %/api.sock\nstateDirectory: %/state\nimageStore: %/images\nsharedDirectory: %/shared\n`;
  // As Notepad saves "Unicode".
  writeFileSync(
    join(directory, "head.yaml"),
    `\uFEFF${config.replaceAll("%", directory).replaceAll("\n", "\r\n")}`,
    "utf16le",
  );
  const run = async (line: string, status: number, ...parts: string[]): Promise<string> => {
    const result = await provision(`${line} --config %/head.yaml`.replaceAll("%", directory));
    assert.equal(result.status, status, result.text);
    includesAll(result.text, parts);
    return result.text;
  };
  return { run, directory };
}

describe("planning and applying sample files", () => {
  it("refuses an unread address, and explains one in the pool", async (t) => {
    const { run } = emptyHead(t);
    await run("import isc-fixed-by-name.conf --output %/a.yaml", 0);
    await run("apply %/a.yaml", 2, "the import could not read this node's address");
    await run("import dnsmasq-ip-in-pool.conf --output %/a.yaml", 0);
    await run("apply %/a.yaml", 2, "move or split the pool");
  });

  it("applies a bond, merges a second file, and exports a table that changes nothing", async (t) => {
    const { run } = emptyHead(t);
    await run("import ww-primary-bond.conf --output %/a.yaml", 0);
    await run("apply %/a.yaml --yes", 0, "ip: 10.0.1.11 ", "settings.bonds.bond0.ports: en1 en2");
    await run("import other-hosts.txt --output %/a.yaml", 0);
    await run("apply %/a.yaml --merge", 0, "macs: none", "1 added, 0 changed, 0 removed");
    await run("export --format csv --secrets %/a.csv", 0);
    await run("import %/a.csv --strict --output %/a.yaml", 0);
    await run("plan %/a.yaml", 0, "no changes");
  });

  it("exports a node that is named like a BMC so that it is imported as a node", async (t) => {
    const { run } = emptyHead(t);
    await run("add-node n1,n1-bmc", 0);
    await run("export --format csv %/a.csv", 0);
    await run("import %/a.csv --output %/a.yaml", 0);
    await run("plan %/a.yaml", 0, "no changes");
  });

  it("refuses new settings that are malformed, and calls binary content binary", async (t) => {
    const { run, directory } = emptyHead(t);
    const set = "set-node n1 --setting";
    await run("add-node n1", 0);
    await run(`${set} bmc.address=0`, 2, "0 is not the address of a BMC");
    await run(
      `${set} mounts./data={"source":"files:/data","options":["context=\\"abc"]}`,
      2,
      "unclosed double quote",
    );
    await run(
      `${set} mounts./data.source=files:/data --setting mounts./data.options=context="a:c1,c2",ro`,
      0,
    );
    writeFileSync(join(directory, "keys"), "# Ada\nssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIO2F+WE/zjXh/G\n");
    await run(`${set} files./etc/ssh/authorized_keys.content=@%/keys`, 2, "key 1: the key is incomplete");
    writeFileSync(join(directory, "blob"), Buffer.from([0, 255]));
    await run(`${set} files./etc/blob.content=@%/blob --dry-run`, 0, "(binary, ");
  });

  it("shows every value, and marks chosen addresses", async (t) => {
    const { run, directory } = emptyHead(t);
    await run(
      "plan cluster-plan-hides-values.yaml",
      0,
      "+ a1 ip: 10.0.1.50 ",
      "+ b1 ip: 10.0.1.99 macs: 02:00:5e:0a:77:02",
    );
    await run("plan cluster-utf16.yaml", 0, "nodes: 1 added");
    await run(
      "plan cluster-spellings.yaml",
      2,
      "has 2 errors",
      "did you mean macs?",
      "there is no group compute",
    );
    const text = readFileSync("cluster-spellings.yaml", "utf8").replace("mac:", "macs:");
    writeFileSync(join(directory, "a.yaml"), `${text}groups: {compute: {}}\n`);
    await run(
      "plan %/a.yaml",
      0,
      "+ n[001-006] ip: 10.0.1.11 to 10.0.1.16 macs: ~01 to ~06",
      "+ n009 ip: 10.0.1.2 (chosen automatically)",
    );
  });

  it("reads flags as it reads files", async (t) => {
    const { run } = emptyHead(t);
    await run(
      "add-node N001 --ip 10.0.1.11/24 --mac 2:0:5e:a:0:1 --loader GRUB --client-id 1:2:0:5e:a:0:1",
      0,
    );
    await run("add-node n002.cluster.lan", 0);
    await run("export", 0, `${n001} clientIds: [01:~01] loader: grub n002: `);
    await run("add-node n003-n006", 2, "n[003-006]");
    await run("add-node n003 --mac 11:22:33:44:55:66", 2, "group (multicast) address");
    assert.doesNotMatch(await run("add-node n003 --group Compute", 2, "compute"), /add-group Compute/);
  });
});

describe("addresses that count up", () => {
  const setting = "--setting infiniband.ib0.addresses";

  it("are stored for each node, get names, and are folded again by export", async (t) => {
    const { run, directory } = emptyHead(t);
    await run(`add-node n[001-003] ${setting}=10.3.0.255/16+,fd00:3::ffff+/64`, 0);
    await run("export", 0, "n[001-003]", "addresses: [10.3.0.255/16+, fd00:3::ffff/64+]");
    const names = "10.3.1.1 n003-ib0.cluster.lan n003-ib0 fd00:3::1:1 n003-ib0.cluster.lan";
    const rendered = await run("render n001 --json", 0, ",n003-ib0,n003-ib0.cluster.lan,10.3.1.1,");
    includesAll(rendered.replaceAll(String.raw`\n`, " "), [names]);
    await run(`set-node n[002-003] ${setting}=10.4.0.1/16+`, 1, "would renumber ib0 of n[002-003]");
    await run(`set-node n[002-003] ${setting}=10.4.0.1/16+ --force`, 0);
    await run("export", 0, "n001: ", "n[002-003]", "addresses: [10.4.0.1/16+]");
    const entry = "{ip: 10.0.1.2+, settings: {infiniband: {ib0: {addresses: [10.5.0.1/16+]}}}}";
    writeFileSync(join(directory, "a.yaml"), `version: 1\nnodes:\n  n[001-003]: ${entry}\n`);
    await run("apply %/a.yaml --yes", 0);
    await run("show-node n003 --json", 0, "10.5.0.3/16");
  });

  it("are rejected in a group, and when they leave their network", async (t) => {
    const { run } = emptyHead(t);
    await run(`add-group rack ${setting}=10.3.0.1/16+`, 2, "cannot count up in a group");
    await run(`add-node n[001-009] ${setting}=10.3.0.250/24+`, 2, "reaches the end of its network");
  });
});
