import { type Command, InvalidArgumentError, Option } from "commander";
import { type ColumnChoice, columnFields, type Format, formats, type RowCondition } from "../formats.ts";
import { undecodable } from "../../../base/lib/decode-text.ts";
import { AppError, orUndefined } from "../../../base/lib/errors.ts";
import { act, type CommandText, define } from "../../../cli/define.ts";
import { ask } from "../../../cli/prompt.ts";
import type { CliContext, Run } from "../../../cli/run.ts";
import { inputName } from "../../../cli/text-file.ts";
import { ImportOutput } from "./import-output.ts";
import { countImported, countLines, noteLines, tableLines } from "./import-report.ts";

const text: CommandText = {
  summary: "convert a spreadsheet or another tool's files to a cluster file",
  description: `Reads host definitions and prints them as a cluster file (see provision help plan), or writes them to --output. The inventory is not changed: review the result, then run provision plan and provision apply. The format of each file is detected:

    csv        a table: CSV, aligned or tab-separated text, an .xlsx workbook or xCAT's tabdump
    isc        dhcpd.conf or dhcpd.leases of ISC dhcpd
    dnsmasq    a configuration, a dhcp-hostsfile or a lease file
    warewulf   nodes.conf of Warewulf 4, or the output of wwctl node export
    kea        a Kea DHCPv4 configuration or lease file
    xcat       xCAT stanzas, as lsdef -z prints them
    cobbler    Cobbler's JSON files, or the output of cobbler system report
    grendel    Grendel's JSON
    ansible    an inventory in INI, YAML or JSON, with its group_vars and host_vars
    slurm      slurm.conf
    confluent  the output of nodeattrib, or main.json of confluentdbutil dump
    ethers     /etc/ethers
    hosts      /etc/hosts, which also resolves the names in the other files

A file in any other format is refused. If it is a table, add --from csv. A host with a name such as cn01-ipmi or bmc-cn01 becomes the BMC of cn01, if that node exists. The order of the files matters only for --names. Subdirectories are read only in an Ansible inventory; others are reported as lost.

Columns are recognized by their header or content. Assign others with --column FIELD=HEADER, where HEADER may also be the column's number, or the name of a variable of Ansible or of an attribute of Warewulf, xCAT, Confluent or Cobbler. The fields are: ${columnFields.join(", ")}.

If a column could belong to the node, its BMC or another device, import asks on a terminal. Otherwise it fails, and prints the --column flags to choose from. These have the form FIELD=HEADER@NUMBER, which assigns one column and leaves the others as they are. Without a terminal, a list's only MAC, IP or Switch column after a BMC's is usually read as the node's, with a note.

Rows with the same serial number are one machine. To leave out switches or accessories, select rows with --where HEADER=VALUE or HEADER!=VALUE. Case is ignored, and * stands for any text. A row needs one of the values that you give for a column, and must meet the conditions on all columns.

With --secrets, the passwords of BMCs are imported too. The cluster file then contains them: pipe it to provision apply, or use --output, which only the owner can read (mode 0600).

The report on standard error shows which column was taken for which field, lists what was lost, changed or irrelevant, and ends with counts. A node whose address could not be read gets "ip: unknown", which plan and apply refuse.`,
  examples: [
    [
      "provision import delivery.csv --names 'n[001-200]' --group compute",
      "name the machines of a vendor's list of serial numbers, and put them in a group",
    ],
    [
      "provision import delivery.xlsx --where 'Description=*server*' --secrets --output rack.yaml",
      "import only the servers of a list, with the factory passwords of their BMCs",
    ],
    [
      "provision import rack1.xlsx --output cluster.yaml",
      "convert a workbook; then run provision plan cluster.yaml",
    ],
    ["provision import dhcpd.conf hosts", "convert ISC dhcpd's hosts, with names resolved from a hosts file"],
    [
      "provision import rack1.csv --column name=Label --column ignore=Owner --strict",
      "assign columns, and fail if anything is lost",
    ],
    [
      "provision import inventory.ini --column ip=int_ip_addr",
      "read the addresses from a site's own Ansible variable",
    ],
    ["provision import rack2.csv | provision apply - --merge", "add a rack to the inventory"],
  ],
  exitStatus: [
    "0  success, even if something was lost",
    "1  failure, or no nodes were found; with --strict, also if anything was lost",
    "2  usage error, a file cannot be parsed, or a column must be assigned",
  ],
};

type Options = {
  from?: Format;
  column?: readonly ColumnChoice[];
  where?: readonly RowCondition[];
  secrets?: boolean;
  sheet?: string;
  encoding?: string;
  names?: string;
  group?: string;
  output?: string;
  strict?: boolean;
  verbose?: boolean;
};

export function addImport(program: Command, context: CliContext): void {
  const command = define(program, "import", text)
    .argument("<files...>", "files or directories to convert, or - for standard input")
    .addOption(
      new Option("--from <format>", "format of the files (default: detected)").choices(Object.keys(formats)),
    )
    .option(
      "--column <field=header>",
      "read a field from the column with this header or number, or from the variable with this name; repeatable",
      collectColumn,
    )
    .option(
      "--where <header=value>",
      "import only the rows of tables with this value in this column, or with != those without it; repeatable",
      collectCondition,
    )
    .option("--secrets", "import the passwords of BMCs too")
    .option(
      "--names <range>",
      "names for the machines that have none, in the order of the files and their rows",
    )
    .option(
      "--group <name>",
      "add every imported node to this group, after the groups that the files give it",
    )
    .option("--sheet <name>", "read only this sheet of a workbook (default: all visible sheets)")
    .option(
      "--encoding <name>",
      "encoding of the text files that are not UTF-8, such as windows-1252",
      knownEncoding,
    )
    .option(
      "--output <file>",
      "write the cluster file to this path; a hand-written or edited file there is kept as FILE.~N~",
    )
    .option("--strict", "fail without writing output if anything is lost")
    .option("--verbose", "print every note on its own line");
  act<Options>(command, text, "reads", context, (run, ...files) => runImport(run, files));
}

async function runImport(run: Run<Options>, files: readonly string[]): Promise<number> {
  const {
    from,
    column,
    where,
    secrets,
    names,
    group,
    sheet,
    encoding,
    output,
    strict = false,
    verbose = false,
    json = false,
  } = run.options;
  // Loaded here, so that other commands start without the importers.
  const { localFiles, readInputs, subdirectoriesOf } = await import("./import-inputs.ts");
  const { importFiles } = await import("../import-files.ts");
  const { writeCluster } = await import("../../../state/inventory/file/write-cluster.ts");
  const { privatePathsOf } = await import("../../../state/model/settings/secret-files.ts");
  const local = localFiles(encoding);
  const sources = await readInputs(files, sheet, local);
  const target = output === undefined ? undefined : new ImportOutput(run, output, sources);
  const { withAnswers } = await import("./import-questions.ts");
  const canAsk = run.terminal.interactive && !json && !files.includes("-");
  const dialog = canAsk ? { ask, print: (line: string) => run.terminal.err(line) } : undefined;
  const convert = (answers: readonly ColumnChoice[]): ReturnType<typeof importFiles> =>
    withHints(() =>
      importFiles(sources, {
        format: from,
        columns: [...(column ?? []), ...answers],
        canAsk,
        where,
        secrets,
        names,
        group,
        subdirectories: subdirectoriesOf(files),
        files: target?.observing(local) ?? local,
      }),
    );
  const imported = await withAnswers(convert, dialog);
  const { description, notes, inputs, tables } = imported;
  const counts = countImported(imported);
  const print = (lines: readonly string[]): void => {
    for (const line of lines) run.terminal.err(line);
  };
  if (!json || counts.nodes === 0) print([...tableLines(imported), ...noteLines(notes, verbose)]);
  if (counts.nodes === 0) {
    const read = [...new Set(inputs.map(({ format }) => formats[format]))].join(" and ");
    throw new AppError(
      "not-found",
      `no machines found in ${files.map(inputName).join(", ")}${read === "" ? "" : `, read as ${read}`}`,
    );
  }
  // The description has secrets only if the user has asked for them, here or in `export --secrets`.
  const cluster = writeCluster(description, { secrets: true });
  const hasSecrets =
    privatePathsOf([...description.groups, ...description.nodes]).size > 0 ||
    description.nodes.some(({ sshHostKey }) => sshHostKey !== undefined);
  const isRefused = strict && counts.lost > 0;
  const isWritten = output !== undefined && !isRefused;
  const kept = isWritten ? target?.write(cluster, hasSecrets) : undefined;
  if (json) run.json({ cluster, leftOut: notes, inputs, tables, counts, kept });
  else {
    if (output === undefined && !isRefused) run.terminal.out(cluster.replace(/\n$/, ""));
    // Without --merge, the plan would remove every node that the file does not list.
    if (isWritten) print([`wrote ${output}; next: provision plan ${output} --merge`]);
    if (isRefused) print(["--strict: no cluster file was written, because something was lost"]);
    print(countLines(counts));
  }
  return isRefused ? 1 : 0;
}

/** Adds the flags that resolve an error. */
function withHints<T>(convert: () => T): T {
  try {
    return convert();
  } catch (error) {
    if (!(error instanceof AppError)) throw error;
    const hint = hintFor(error);
    throw hint === undefined
      ? error
      : new AppError(error.code, error.message, { errors: error.errors, hint });
  }
}

function hintFor({ message, errors, reason }: AppError): string | undefined {
  // An error that quotes an undecodable header or value is not about that text, but about its encoding.
  const isGarbled = [message, ...errors.map((each) => each.message)].some((line) =>
    line.includes(undecodable),
  );
  if (isGarbled || reason?.code === "undecodable")
    return "save the file as UTF-8 or .xlsx, or name its encoding, as in --encoding windows-1252";
  // A list with more machines than names usually has rows or sheets of other things.
  return reason?.code === "more-machines-than-names"
    ? "select the machines with --where HEADER=VALUE, or one sheet with --sheet"
    : undefined;
}

function knownEncoding(name: string): string {
  if (orUndefined(() => new TextDecoder(name)) !== undefined) return name;
  throw new InvalidArgumentError("Expected a name such as windows-1252, iso-8859-2, shift_jis or utf-16le.");
}

function collectCondition(value: string, before: readonly RowCondition[] = []): readonly RowCondition[] {
  const [, header = "", negation, pattern = ""] = /^([^=]+?)(!)?=(.*)$/s.exec(value) ?? [];
  if (header.trim() === "") throw new InvalidArgumentError("Expected HEADER=VALUE or HEADER!=VALUE.");
  return [...before, { header: header.trim(), pattern: pattern.trim(), isNegated: negation !== undefined }];
}

function collectColumn(value: string, before: readonly ColumnChoice[] = []): readonly ColumnChoice[] {
  const [, name = "", header = ""] = /^([^=]+)=(.+)$/s.exec(value) ?? [];
  const wanted = name.trim().toLowerCase().replaceAll(/[ _]/g, "-");
  const field = columnFields.find(
    (each) => each === wanted || each === `${wanted}s` || `${each}s` === wanted,
  );
  if (field === undefined)
    throw new InvalidArgumentError(
      `Expected FIELD=HEADER, where FIELD is one of: ${columnFields.join(", ")}.`,
    );
  return [...before, { field, header: header.trim() }];
}
