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
  summary: "make a cluster file of another program's file",
  description: `Reads the machines of another program's file and prints a cluster file (provision help plan), or writes it to --output. Nothing is changed: look at it, mend it, then plan and apply it.

warewulf: nodes.conf of Warewulf 4. dnsmasq: dhcp-host lines, of a configuration or of a dhcp-hostsfile. isc: the host blocks of ISC dhcpd's dhcpd.conf, wherever they stand. csv: a table whose first line names the columns: name, mac (several with blanks between, or mac2, mac3, …), ip, groups, image, loader, uuid, client id, relay port, kernel arguments, option.

What is not taken over is named on standard error, each with its line and the reason.`,
  examples: [
    [
      "provision import --from warewulf /etc/warewulf/nodes.conf --output cluster.yaml",
      "then: provision plan cluster.yaml",
    ],
    ["provision import --from dnsmasq /etc/dnsmasq.conf", "print it"],
    ["provision import --from csv rack1.csv --strict", "fail if anything was not taken over"],
  ],
  exitStatus: [
    "0  all right, even if something was not taken over",
    "1  failed; with --strict also if anything was not taken over",
    "2  wrong usage, or the file cannot be read",
  ],
};

/** `provision import` */
export function addImport(program: Command, context: CliContext): void {
  const command = define(program, "import", text)
    .argument("<file>", "the other program's file; - reads standard input")
    .addOption(
      new Option("--from <format>", "what the file is: warewulf, dnsmasq, isc or csv")
        .choices(Object.keys(importers))
        .makeOptionMandatory(),
    )
    .option("--output <file>", "write the cluster file there instead of printing it")
    .option("--strict", "fail, and write nothing, if anything was not taken over");
  act<{ from: Kind; output?: string; strict?: boolean }>(
    command,
    text,
    "reads",
    context,
    (run, file = "") => {
      const { from, output, strict = false, json = false } = run.options;
      const shownAs = file === "-" ? "standard input" : basename(file);
      const { description, leftOut } = importers[from](readTextFile(file), shownAs);
      const cluster = writeCluster(description, { secrets: false });
      const isRefused = strict && leftOut.length > 0;
      if (json) run.json({ cluster, leftOut });
      else {
        for (const { line, what, why } of leftOut)
          run.terminal.err(`${shownAs}:${line}: not taken over: ${what}: ${why}`);
        if (output === undefined && !isRefused) run.terminal.out(cluster.trimEnd());
      }
      if (output !== undefined && !isRefused) {
        writeTextFile(output, cluster, 0o644);
        if (!json)
          run.terminal.err(
            `${description.nodes.length} nodes, ${description.groups.length} groups; next: provision plan ${output}`,
          );
      }
      return isRefused ? 1 : 0;
    },
  );
}
