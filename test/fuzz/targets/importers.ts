import assert from "node:assert/strict";
import { type Format, formats } from "../../../server/features/importers/formats.ts";
import { readCluster } from "../../../server/state/inventory/file/read-cluster.ts";
import { writeCluster } from "../../../server/state/inventory/file/write-cluster.ts";
import { decodeLeniently } from "../../../server/base/lib/decode-text.ts";
import { AppError } from "../../../server/base/lib/errors.ts";
import { generatedFile, importTexts } from "../../support/inventory/importing.ts";
import type { FuzzTarget } from "../fuzzer.ts";

const words: Record<Format, readonly string[]> = {
  csv: ["sep=;\n", "#N/A", "n[1-3]", "+", ",BMC IP", ",switch port", ",settings", "'@a", "Total"],
  isc: [
    'include "other";',
    "deleted;",
    "deny booting;",
    'option host-name "a";',
    "option x code 121 = text;",
    "lease 10.0.0.2 {",
  ],
  dnsmasq: ["conf-file=other\n", "tag-if=set:b,tag:!a\n", "id:", "option:router", "0.0.0.0", "host-record="],
  warewulf: [
    "~a",
    "type: bond, ",
    "device: eth0.5, ",
    "tags: {master: b}, ",
    "netmask: 255.0.0.0, ",
    "&a ",
    "*a",
  ],
  kea: ['<?include "other"?>', "/*", '"client-classes":["a"],', '"option-data":[{"code":6,"data":"1"}],'],
  xcat: ["nicips.eth1=10.2.0.1\n", "nicdevices.bond0=eth0\n", "default-node:\n", "|", "objtype=group\n"],
  cobbler: [
    '"interface_type":"bond",',
    '"interface_master":"eth0",',
    '"kernel_options":{"a":null},',
    "Name : a\n",
  ],
  grendel: ['"bmc":true,', '"ifname":"a",', '"bonds":[{"ifname":"b","peers":["a"]}],', '"tags":["A b"],'],
  ansible: [
    "[a:children]\n",
    "[a:vars]\n",
    "n[01:03]",
    " ansible_host=10.0.0.1",
    " mac=",
    "hosts:\n",
    "{{ a }}",
  ],
  slurm: [
    "NodeName=DEFAULT ",
    "n[1-3]",
    " NodeAddr=",
    " Features=a,b",
    "PartitionName=p Nodes=ALL\n",
    "Include other\n",
  ],
  confluent: [
    "n1: groups: a,b\n",
    "net.ib0.",
    "hardwaremanagement.manager: ",
    "ipv4_address: ",
    "/24",
    "********",
  ],
  ethers: ["n1", "+\n"],
  hosts: ["::1 ", ".example", "02:00:00:00:00:01 n1\n"],
};

/** An importer either refuses a file, or writes a cluster file that is valid apart from the addresses that it marked. */
export const importerTargets: readonly FuzzTarget[] = (Object.keys(formats) as Format[]).map((format) => ({
  name: `import-${format}`,
  seeds: [Buffer.from(generatedFile(format, 2))],
  words: [...words[format], '"', "\n", ",", "{", "}", "all"].map((word) => Buffer.from(word)),
  longest: 500,
  rooms: ["/server/features/importers/"],
  run: (bytes) => {
    try {
      const text = decodeLeniently(bytes, "input", "windows-1252");
      const { description } = importTexts(text, { format, others: { "/in/other": text } });
      const { errors } = readCluster(writeCluster(description, { secrets: true }), "cluster.yaml");
      assert.deepEqual(
        errors.filter(({ message }) => !message.startsWith("the import could not read")),
        [],
      );
      const claims = description.nodes.flatMap(({ name, macs, ip }) => [
        name,
        ...macs,
        ...(ip === undefined ? [] : [ip]),
      ]);
      assert.equal(new Set(claims).size, claims.length);
    } catch (error) {
      if (!(error instanceof AppError)) throw error;
    }
  },
}));
