import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { fc } from "../../../support/fast-check.ts";
import { importCsv } from "../../../../server/inventory/file/import/csv.ts";
import { importDhcpd } from "../../../../server/inventory/file/import/dhcpd.ts";
import { importDnsmasq } from "../../../../server/inventory/file/import/dnsmasq.ts";
import type { Imported } from "../../../../server/inventory/file/import/notes.ts";
import { importWarewulf } from "../../../../server/inventory/file/import/warewulf.ts";
import { readCluster } from "../../../../server/inventory/file/read-cluster.ts";
import { writeCluster } from "../../../../server/inventory/file/write-cluster.ts";
import { optionText } from "../../../../server/dhcp/option-text.ts";
import { AppError, errorLocation } from "../../../../server/lib/errors.ts";
import { clientIdText } from "../../../../server/model/machine-identity.ts";

function fixture(name: string): string {
  return readFileSync(join(import.meta.dirname, "fixtures", name), "utf8");
}

const importers: readonly { name: string; file: string; read: (text: string, file: string) => Imported }[] = [
  { name: "warewulf", file: "nodes.conf", read: importWarewulf },
  { name: "dnsmasq", file: "dnsmasq.conf", read: importDnsmasq },
  { name: "dnsmasq, hosts file", file: "dnsmasq-hosts", read: importDnsmasq },
  { name: "isc", file: "dhcpd.conf", read: importDhcpd },
  { name: "csv", file: "nodes.csv", read: importCsv },
];

describe("an import", () => {
  for (const { name, file, read } of importers) {
    it(`of ${name} makes of ${file} what stands beside it, and names everything else`, (context) => {
      const { description, leftOut } = read(fixture(file), file);
      const cluster = writeCluster(description, { secrets: false });
      assert.deepEqual(readCluster(cluster, "cluster.yaml").faults, []);
      const notes = leftOut.map(({ line, what, why }) => `# ${file}:${line}: ${what}: ${why}\n`).join("");
      context.assert.fileSnapshot(
        cluster + notes,
        join(import.meta.dirname, "fixtures", `${file}.imported`),
        {
          serializers: [String],
        },
      );
    });

    it(`of ${name} leaves no line of ${file} unsaid`, () => {
      const text = fixture(file);
      const whole = read(text, file);
      for (const [at, line] of text.split("\n").entries()) {
        if (!saysSomething(line)) continue;
        const without = text.split("\n").with(at, "").join("\n");
        const rest = outcome(() => read(without, file));
        assert.notDeepEqual(
          rest,
          JSON.stringify(shape(whole)),
          `${file}:${at + 1} can be taken out unnoticed: ${line}`,
        );
      }
    });

    it(`of ${name} ends in nothing but a refusal with a place, whatever the text`, () => {
      const text = fixture(file);
      const damaged = fc
        .tuple(
          fc.nat(text.length),
          fc.nat(30),
          fc.oneof(
            fc.string({ maxLength: 8 }),
            fc.constantFrom("{", "}", '"', "\n", ":", "[", "- ", ",", ";", "&a *a"),
          ),
        )
        .map(([at, length, insert]) => text.slice(0, at) + insert + text.slice(at + length));
      fc.assert(
        fc.property(fc.oneof(damaged, fc.string()), (some) => {
          try {
            const { description } = read(some, file);
            const again = readCluster(writeCluster(description, { secrets: false }), "c.yaml");
            assert.deepEqual(again.faults, []);
          } catch (error) {
            assert.ok(error instanceof AppError, String((error as Error).stack));
            assert.match(error.faults.map(errorLocation)[0] ?? "", /:\d+$/);
          }
        }),
        { numRuns: 300 },
      );
    });
  }
});

describe("a further network device of Warewulf's", () => {
  it("is left out where the one that boots could not be described beside it", () => {
    const text = `nodes:
  n1:
    network devices:
      default: {hwaddr: "52:54:00:00:01:01", ipaddr: 10.0.1.1}
      storage: {hwaddr: "52:54:00:00:02:01", ipaddr: 10.9.1.1/24, device: eth1}
`;
    const { description, leftOut } = importWarewulf(text, "nodes.conf");
    assert.equal(description.nodes[0]?.settings, undefined);
    assert.deepEqual(
      leftOut.map(({ line, what }) => [line, what]),
      [[5, "nodes > n1 > network devices > storage"]],
    );
  });
});

describe("a machine called all", () => {
  it("is not taken over: the word stands for every node", () => {
    const { description, leftOut } = importCsv("name,ip\nALL,10.0.1.1\n", "nodes.csv");
    assert.deepEqual(description.nodes, []);
    assert.match(leftOut[0]?.why ?? "", /^is not a valid node name: .*"all" is reserved$/);
  });
});

describe("a table with several columns of a kind", () => {
  const table = `name,mac1,ipv4,mac2,ip2,group,role,client id,client id 2,kernel args 1,kernel args 2,option1,option2
n1,52:54:00:00:01:01,10.0.1.1,52:54:00:00:02:01,10.9.1.1,compute,gpu,text:one,text:two,quiet,a=1,224=hex:01,224=hex:02
`;
  const { description, leftOut } = importCsv(table, "nodes.csv");

  it("gives a node all ports, groups, client identifiers and kernel arguments", () => {
    const [node] = description.nodes;
    assert.deepEqual(node?.macs, ["52:54:00:00:01:01", "52:54:00:00:02:01"]);
    assert.deepEqual(node.groups, ["compute", "gpu"]);
    assert.deepEqual(node.clientIds?.map(clientIdText), ["6f:6e:65", "74:77:6f"]);
    assert.deepEqual(node.kernelArguments, ["quiet", "a=1"]);
  });

  it("gives it the first of what it has one of, and names the others", () => {
    assert.equal(description.nodes[0]?.ip, "10.0.1.1");
    assert.deepEqual(description.nodes[0].options?.map(optionText), ["224=hex:01"]);
    const why = "conflicts with an earlier column; a node can have only one value for this field";
    assert.deepEqual(leftOut, [
      { line: 2, what: "10.9.1.1", why },
      { line: 2, what: "224=hex:02", why },
    ]);
  });
});

/** Not blank lines, comments, lines that only close what another opened, and words for what is so anyway. */
function saysSomething(line: string): boolean {
  const isSoAnyway =
    /^\s*(?:WW_INTERNAL.*|type: ethernet|onboot: "true"|primary network: default|option host-name "n1";)$/;
  return !/^\s*(?:#.*|[}\]]*)$/.test(line) && !isSoAnyway.test(line);
}

/** Without line numbers, which any line that is taken out moves. */
function shape({ description, leftOut }: Imported): unknown {
  return [writeCluster(description, { secrets: false }), leftOut.map(({ what, why }) => [what, why])];
}

function outcome(work: () => Imported): string {
  try {
    return JSON.stringify(shape(work()));
  } catch (error) {
    return String(error);
  }
}
