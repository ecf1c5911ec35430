import { basename } from "node:path";
import { type Command, Option } from "commander";
import { importCsv } from "../../../inventory/file/import/csv.ts";
import { importDhcpd } from "../../../inventory/file/import/dhcpd.ts";
import { importDnsmasq } from "../../../inventory/file/import/dnsmasq.ts";
import type { Imported } from "../../../inventory/file/import/notes.ts";
import { importWarewulf } from "../../../inventory/file/import/warewulf.ts";
import { writeCluster } from "../../../inventory/file/write-cluster.ts";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";
import { readTextFile, writeTextFile } from "../../text-file.ts";

const importers = {
  warewulf: importWarewulf,
  dnsmasq: importDnsmasq,
  isc: importDhcpd,
  csv: importCsv,
} satisfies Record<string, (text: string, file: string) => Imported>;

type Kind = keyof typeof importers;

const text: CommandText = {
  summary: "convert a Warewulf, dnsmasq, ISC dhcpd or CSV file to a cluster file",
  description: `Reads host definitions from another tool and prints them as a cluster file (see provision help plan), or writes them to --output. The inventory is not changed: review the result, then run provision plan and provision apply. The formats are:

    warewulf  nodes.conf of Warewulf 4
    dnsmasq   dhcp-host lines of a configuration file, or a dhcp-hostsfile
    isc       host blocks of an ISC dhcpd.conf, at any nesting level
    csv       a table with a header line

The CSV columns are: name, mac, ip, groups, image, loader, uuid, client id, relay port, kernel arguments, option. For several MAC addresses, separate them with spaces or add the columns mac2, mac3 and so on.

Anything that cannot be imported is listed on standard error with its line number and the reason.`,
  examples: [
    [
      "provision import --from warewulf /etc/warewulf/nodes.conf --output cluster.yaml",
      "convert a Warewulf inventory; then run provision plan cluster.yaml",
    ],
    ["provision import --from dnsmasq /etc/dnsmasq.conf", "print the converted file"],
    ["provision import --from csv rack1.csv --strict", "fail if anything cannot be imported"],
  ],
  exitStatus: [
    "0  success, even if some entries were not imported",
    "1  failure; with --strict, also if any entry was not imported",
    "2  usage error, or the file cannot be parsed",
  ],
};

/** `provision import` */
export function addImport(program: Command, context: CliContext): void {
  const command = define(program, "import", text)
    .argument("<file>", "file to convert, or - for standard input")
    .addOption(
      new Option("--from <format>", "format of the file: warewulf, dnsmasq, isc or csv")
        .choices(Object.keys(importers))
        .makeOptionMandatory(),
    )
    .option("--output <file>", "write the cluster file to this path instead of standard output")
    .option("--strict", "fail without writing output if anything cannot be imported");
  act<{ from: Kind; output?: string; strict?: boolean }>(
    command,
    text,
    "reads",
    context,
    async (run, file = "") => {
      const { from, output, strict = false, json = false } = run.options;
      const shownAs = file === "-" ? "standard input" : basename(file);
      const { description, leftOut } = importers[from](await readTextFile(file), shownAs);
      const cluster = writeCluster(description, { secrets: false });
      const isRefused = strict && leftOut.length > 0;
      if (json) run.json({ cluster, leftOut });
      else {
        for (const { line, what, why } of leftOut)
          run.terminal.err(`${shownAs}:${line}: warning: ${what}: ${why}`);
        if (output === undefined && !isRefused) run.terminal.out(cluster.trimEnd());
      }
      if (output !== undefined && !isRefused) {
        writeTextFile(output, cluster, 0o644);
        if (!json)
          run.terminal.err(
            `wrote ${output} (nodes: ${description.nodes.length}, groups: ${description.groups.length}); next: provision plan ${output}`,
          );
      }
      return isRefused ? 1 : 0;
    },
  );
}
