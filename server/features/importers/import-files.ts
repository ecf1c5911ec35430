import { resolve } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { AppError } from "../../base/lib/errors.ts";
import type { Description } from "../../state/model/description.ts";
import { nameError } from "../../state/model/node.ts";
import { importAnsible } from "./ansible/ansible.ts";
import { importCobbler } from "./cobbler.ts";
import { importConfluent } from "./confluent.ts";
import { parseCsv } from "./csv.ts";
import { detectFormat } from "./detect.ts";
import { importDhcpd } from "./dhcpd.ts";
import { importDnsmasq } from "./dnsmasq.ts";
import { Draft } from "./draft.ts";
import { finish } from "./finish.ts";
import { type ColumnChoice, type Format, formats, type RowCondition } from "./formats.ts";
import { importGrendel } from "./grendel.ts";
import { importHostFiles } from "./hosts.ts";
import type { FileSystem, Source } from "./includes.ts";
import { importKea } from "./kea.ts";
import { irrelevant, lost, type Note } from "./report.ts";
import { importSlurm } from "./slurm.ts";
import type { Table } from "./table-cells.ts";
import { RowSelection } from "./table-selection.ts";
import { checkChoices, importTables, type TableUse } from "./table.ts";
import { importWarewulf } from "./warewulf.ts";
import { resolveXcatTables } from "./xcat-tables.ts";
import { importXcat } from "./xcat.ts";

export type Workbook = { name: string; sheets: readonly Table[] };

export type ImportOptions = {
  /** Default: detected for each file. */
  format?: Format | undefined;
  columns?: readonly ColumnChoice[] | undefined;
  /** True if the user can answer questions about columns. */
  canAsk?: boolean | undefined;
  /** Conditions that select the rows of tables. */
  where?: readonly RowCondition[] | undefined;
  /** Imports the passwords of BMCs. */
  secrets?: boolean | undefined;
  /** A range with one name for each machine that has none. */
  names?: string | undefined;
  /** A group that every node joins. */
  group?: string | undefined;
  /** The subdirectories of the directories that the user has named. Their files are read only if another file includes them. */
  subdirectories?: readonly Omit<Source, "text">[] | undefined;
  files: FileSystem;
};

export type Imported = {
  description: Description;
  notes: readonly Note[];
  inputs: readonly { file: string; format: Format }[];
  /** Each table with the nodes that it has added, in the order of the arguments. */
  tables: readonly (TableUse & { nodes: readonly string[] })[];
};

/** Each importer gets all files of its format at once, because one file may define the groups of another. */
const importers: Readonly<
  Record<Exclude<Format, "csv">, (sources: readonly Source[], draft: Draft) => void>
> = {
  isc: importDhcpd,
  dnsmasq: importDnsmasq,
  warewulf: importWarewulf,
  kea: importKea,
  xcat: importXcat,
  cobbler: importCobbler,
  grendel: importGrendel,
  ansible: importAnsible,
  slurm: importSlurm,
  confluent: importConfluent,
  ethers: importHostFiles,
  hosts: importHostFiles,
};

/** Where files disagree, the format that comes first here wins. A DHCP server's reservation is what the node really gets. */
const precedence: readonly Format[] = [
  "isc",
  "kea",
  "dnsmasq",
  "warewulf",
  "xcat",
  "confluent",
  "cobbler",
  "grendel",
  "csv",
  "ethers",
  "ansible",
  "slurm",
  "hosts",
];

type Classified = { input: Source | Workbook; format: Format | undefined; prompts: readonly number[] };

/** Converts files to nodes and groups. Their order matters only for `names`. The result may have no nodes. @throws AppError("invalid") */
export function importFiles(inputs: readonly (Source | Workbook)[], options: ImportOptions): Imported {
  const classified = inputs.flatMap((given): Classified[] => {
    const { input, prompts } = "text" in given ? withoutPasteMarks(given) : { input: given, prompts: [] };
    // Assigned columns show that a file which is not recognized is a table.
    const assumed = inputs.length === 1 && (options.columns ?? []).length > 0 ? "csv" : undefined;
    const format = formatOf(input, options.format, inputs.length) ?? assumed;
    if (format === undefined && "text" in input && !hasContent(input.text)) return [];
    if (format === undefined && inputs.length === 1)
      throw new AppError("invalid", `cannot recognize the format of ${input.name}`, {
        hint: "provision help import",
      });
    return [{ input, format, prompts }];
  });
  const sorted = classified.toSorted((one, other) => (sortKey(one) < sortKey(other) ? -1 : 1));
  const trial = readFiles(sorted, options);
  // A file that another one includes is read only there, where the groups and defaults around it apply.
  const outermost = sorted.filter(({ input }) => !("path" in input && trial.draft.includes.has(input.path)));
  const { draft, uses } = outermost.length === sorted.length ? trial : readFiles(outermost, options);
  const named = new Set(inputs.flatMap((input) => ("path" in input ? input.path : resolve(input.name))));
  const isAnsible = outermost.some(({ format }) => format === "ansible");
  for (const { name, path } of options.subdirectories ?? [])
    // Ansible ignores the variables of hosts and groups that the inventory lacks.
    if (!(isAnsible && /\/(?:group|host)_vars$/.test(path)) && draft.includes.hasUnread(path, named))
      draft.note(
        { file: name, line: 1 },
        name,
        lost("subdirectories are not read; name it as a further argument"),
      );
  const files = inputs.flatMap((input) =>
    "text" in input ? input.name : input.sheets.map(({ name }) => name),
  );
  const { description, namesByFile } = finish(draft, files, options.names);
  return {
    description: withGroup(description, options.group),
    tables: uses
      .toSorted((one, other) => files.indexOf(one.file) - files.indexOf(other.file))
      .map((use) => ({ ...use, nodes: namesByFile.get(use.file) ?? [] })),
    notes: draft.report.notes(),
    inputs: classified.flatMap(({ input, format }) =>
      format === undefined ? [] : { file: input.name, format },
    ),
  };
}

/** The group comes last, so that a node's more specific groups take precedence. */
function withGroup(description: Description, name: string | undefined): Description {
  if (name === undefined) return description;
  const message = nameError("group", name);
  if (message !== undefined) throw new AppError("invalid", `cannot add the nodes to the group: ${message}`);
  const { groups, nodes } = description;
  return {
    groups: groups.some((group) => group.name === name) ? groups : [...groups, { name, kernelArguments: [] }],
    nodes: nodes.map((node) => ({ ...node, groups: [...new Set([...node.groups, name])] })),
  };
}

/** Files are read by name. A lease file is a log, so its older parts, such as `dhcpd.leases~`, come before it. */
function sortKey({ input }: Classified): string {
  const path = "path" in input ? input.path : input.name;
  return /lease[^/]*$/.test(path) ? `${path}\uFFFF` : path;
}

function readFiles(files: readonly Classified[], options: ImportOptions): { draft: Draft; uses: TableUse[] } {
  const draft = new Draft(options.files, options.columns ?? [], options.secrets === true, options.canAsk);
  const selection = new RowSelection(options.where ?? []);
  for (const { input, format, prompts } of files) {
    const file = input.name;
    for (const line of prompts) draft.note({ file, line }, "this line", irrelevant("is a shell prompt"));
    if (format === undefined)
      draft.note({ file, line: 1 }, "the whole file", lost("its format was not recognized"));
  }
  let read: ReturnType<typeof importTables> = { titles: [], uses: [] };
  for (const format of precedence) {
    const own = files.flatMap((file) => (file.format === format ? file.input : []));
    if (own.length === 0) continue;
    if (format === "csv") {
      const tables = own.flatMap((input) => ("text" in input ? [parseCsv(input)] : input.sheets));
      read = importTables(resolveXcatTables(tables, draft), draft, selection, own.length === files.length);
    } else
      importers[format](
        own.filter((input) => "text" in input),
        draft,
      );
  }
  checkChoices(draft, read.titles);
  selection.check(read.titles);
  return { draft, uses: read.uses };
}

/** Matches a shell prompt and its command: `[root@head ~]# lsdef`, `ada@head:~$ cat hosts`, `head:~ # tabdump` or `$ nodeattrib`. */
const promptLine =
  /^(?:\[[\w.-]+@[\w.-]+[ :][^\]\n]*\] ?[#$%]|(?:[\w.-]+@)?[\w.-]+:[~/]\S* ?[#$%]|\$)(?: .*)?$/;

/** Removes what is copied together with a command's output: the shell's prompt, colours and Markdown's code fences. */
function withoutPasteMarks(source: Source): { input: Source; prompts: number[] } {
  const prompts: number[] = [];
  const whole = stripVTControlCharacters(source.text);
  let [number, counted] = [1, 0];
  // Only the lines that can have such a mark are examined, because a table can have millions of empty rows.
  const text = whole.replaceAll(/(?<![^\n])[^\n#$%`]*[#$%`][^\n]*/g, (line, offset: number) => {
    if (/^```\w*$/.test(line)) return "";
    if (!promptLine.test(line)) return line;
    for (; counted < offset; counted += 1) if (whole[counted] === "\n") number += 1;
    prompts.push(number);
    return "";
  });
  return { input: { ...source, text }, prompts };
}

function hasContent(text: string): boolean {
  return /^[ \t]*[^#\s]/m.test(text);
}

function formatOf(
  input: Source | Workbook,
  stated: Format | undefined,
  fileCount: number,
): Format | undefined {
  const { format, isCertain = false } =
    "text" in input ? (detectFormat(input.text) ?? {}) : { format: "csv" as const, isCertain: true };
  if (format === "cluster")
    throw new AppError("invalid", `${input.name} is already a cluster file`, {
      hint: `provision plan ${input.name}`,
    });
  if (stated === undefined || format === undefined || format === stated) return stated ?? format;
  const isHostFile = (each: Format): boolean => each === "ethers" || each === "hosts";
  // A hosts file may accompany any format.
  if (
    isHostFile(format) &&
    (isHostFile(stated) || (fileCount > 1 && stated !== "csv") || (fileCount > 1 && format === "hosts"))
  )
    return format;
  // Lines of bare values are also a table without a header, or a dhcp-hostsfile. Only the stated program can judge other text.
  const canRead =
    format === "csv" ? !/^(?:cobbler|grendel|kea|slurm|confluent)$/.test(stated) : stated === "csv";
  if (!isCertain && canRead) return stated;
  throw new AppError(
    "invalid",
    `${input.name} is not ${formats[stated]}; it looks like ${formats[format]} (format ${format})`,
    {
      hint: `provision import ${input.name}`,
    },
  );
}
