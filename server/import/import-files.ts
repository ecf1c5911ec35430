import { stripVTControlCharacters } from "node:util";
import { AppError } from "../lib/errors.ts";
import type { Description } from "../model/description.ts";
import { importAnsible } from "./ansible/ansible.ts";
import { importCobbler } from "./cobbler.ts";
import { importConfluent } from "./confluent.ts";
import { parseCsv } from "./csv.ts";
import { detectFormat } from "./detect.ts";
import { importDhcpd } from "./dhcpd.ts";
import { importDnsmasq } from "./dnsmasq.ts";
import { Draft } from "./draft.ts";
import { finish } from "./finish.ts";
import { type ColumnChoice, type Format, formats } from "./formats.ts";
import { importGrendel } from "./grendel.ts";
import { importHostFiles } from "./hosts.ts";
import type { FileSystem, Source } from "./includes.ts";
import { importKea } from "./kea.ts";
import { irrelevant, lost, type Note } from "./report.ts";
import { importSlurm } from "./slurm.ts";
import type { Table } from "./table-cells.ts";
import { importTables } from "./table.ts";
import { importWarewulf } from "./warewulf.ts";
import { resolveXcatTables } from "./xcat-tables.ts";
import { importXcat } from "./xcat.ts";

export type Workbook = { name: string; sheets: readonly Table[] };

export type ImportOptions = {
  /** Default: detected for each file. */
  format?: Format | undefined;
  columns?: readonly ColumnChoice[] | undefined;
  files: FileSystem;
};

export type Imported = {
  description: Description;
  notes: readonly Note[];
  inputs: readonly { file: string; format: Format }[];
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

/** Converts files to nodes and groups. The result may have no nodes. @throws AppError("invalid") */
export function importFiles(inputs: readonly (Source | Workbook)[], options: ImportOptions): Imported {
  const draft = new Draft(options.files);
  const classified = inputs.flatMap((given) => {
    const input = "text" in given ? withoutPasteMarks(given, draft) : given;
    // Columns can be assigned only in a table.
    const assumed = inputs.length === 1 && (options.columns ?? []).length > 0 ? "csv" : undefined;
    const format = formatOf(input, options.format, inputs.length) ?? assumed;
    if (format !== undefined) return [{ input, format }];
    if ("text" in input && !hasContent(input.text)) return [];
    if (inputs.length === 1)
      throw new AppError("invalid", `cannot recognize the format of ${input.name}`, {
        hint: "provision help import",
      });
    draft.note({ file: input.name, line: 1 }, "the whole file", lost("its format was not recognized"));
    return [];
  });
  const byFormat = Map.groupBy(classified, ({ format }) => format);
  if (!byFormat.has("csv") && (options.columns ?? []).length > 0)
    throw new AppError("invalid", "columns can be assigned only in a table, and no file is one");
  for (const [format, files] of byFormat) {
    if (format === "csv") {
      const tables = files.flatMap(({ input }) => ("text" in input ? [parseCsv(input)] : input.sheets));
      importTables(resolveXcatTables(tables, draft), options.columns ?? [], draft);
    } else
      importers[format](
        files.flatMap(({ input }) => ("text" in input ? [input] : [])),
        draft,
      );
  }
  return {
    description: finish(draft),
    notes: draft.report.notes(),
    inputs: classified.map(({ input, format }) => ({ file: input.name, format })),
  };
}

/** Matches a shell prompt and its command: `[root@head ~]# lsdef`, `ada@head:~$ cat hosts`, `head:~ # tabdump` or `$ nodeattrib`. */
const promptLine =
  /^(?:\[[\w.-]+@[\w.-]+[ :][^\]\n]*\] ?[#$%]|(?:[\w.-]+@)?[\w.-]+:[~/]\S* ?[#$%]|\$)(?: .*)?$/;

/** Removes what is copied together with a command's output: the shell's prompt, colours and Markdown's code fences. */
function withoutPasteMarks(source: Source, draft: Draft): Source {
  const lines = stripVTControlCharacters(source.text)
    .split("\n")
    .map((line, index) => {
      if (/^```\w*$/.test(line)) return "";
      if (!promptLine.test(line)) return line;
      draft.note({ file: source.name, line: index + 1 }, "this line", irrelevant("is a shell prompt"));
      return "";
    });
  return { ...source, text: lines.join("\n") };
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
