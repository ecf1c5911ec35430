import { readIpv4, readMac } from "../../base/lib/read-address.ts";
import { isTable } from "./detect-table.ts";
import { splitWords } from "./draft.ts";
import type { Format } from "./formats.ts";
import { keaLeaseHeader } from "./kea-leases.ts";
import { countKeyColumns } from "./table-headers.ts";

/** `isCertain` is false for lines of bare values, which several formats can read. */
export type Detection = { format: Format | "cluster"; isCertain: boolean };

/** Text that only one format has, in the order of testing. */
const jsonSigns: readonly (readonly [Format, RegExp])[] = [
  [
    "ansible",
    /"_meta"\s*:\s*\{\s*"hostvars"|^\s*\{\s*"[\w-]+"\s*:\s*\{\s*"(?:hosts|children|vars)"\s*:\s*\{/,
  ],
  ["confluent", /"nodegroups"\s*:\s*\{|"(?:net\.[\w.]*hwaddr|hardwaremanagement\.manager)"\s*:\s*\{/],
  ["kea", /"(?:Dhcp[46]|subnet4|reservations|hw-address)"\s*:/],
  ["cobbler", /"interfaces"\s*:\s*\{|"(?:mac_address|distro|kernel_options)"\s*:/],
  ["grendel", /"interfaces"\s*:\s*\[|"boot_image"\s*:/],
  ["warewulf", /"(?:nodeprofiles|network devices)"\s*:/],
];

const lineSigns: readonly (readonly [Format | "cluster", RegExp])[] = [
  ["cluster", /^version: *1\b/m],
  [
    "ansible",
    /^[\w"'][^\s:]*:[ \t]*(?:(?:#.*)?\n(?:[ \t]*(?:#.*)?\n){0,99} +|\{ *)(?:hosts|children|vars):|^\[[^\s:\]]+:(?:children|vars)\]/m,
  ],
  [
    "slurm",
    /^[ \t]*(?:(?:NodeName|PartitionName|NodeSet|DownNodes|Slurm(?:ctld|d)[a-z]+|SlurmUser|SelectType|ControlMachine)[ \t]*=(?![ \t]*["$])|NodeName="[^"$\n]*\[|Include[ \t]+[\w./*%-]+\.conf[ \t]*$)/im,
  ],
  // A shell variable can have the same name and a quoted value, but is seldom spelled like this.
  ["slurm", /^[ \t]*(?:NodeName|PartitionName)="[\w.,-]+"(?:[ \t]+\w+=|[ \t]*(?:[#\\].*)?$)/m],
  [
    "confluent",
    /^[ \t]*[^\s:]+:[ \t]+(?:groups|(?:net|hardwaremanagement|deployment|console|id|secret)\.[\w.-]+):(?:\s|$)/m,
  ],
  ["kea", keaLeaseHeader],
  // Every table of xCAT ends with the column `disable`.
  ["csv", /^\s*#\w+,[\w,]*\bdisable[ \t]*(?:\n|$)/],
  ["warewulf", /^(?:nodeprofiles|nodes|WW_INTERNAL| {2,4}network devices):/m],
  ["xcat", /^[ \t]*objtype *=|^Object name: |^# <xCAT data object stanza file>/m],
  ["cobbler", /^Interface =+ +: /m],
  [
    "isc",
    /^[ \t]*(?:(?:host|lease|shared-network|class) +\S+\s*\{|group\s*(?:\S+\s*)?\{|subnet6? +[\da-f]+[.:]\S+ +(?:netmask |\{)|include +"[^"\n]*" *;|hardware +ethernet |(?:option +[\w.-]+ |default-lease-time |ddns-update-style |authoritative)[^;\n]*;)/im,
  ],
  [
    "dnsmasq",
    /^[ \t]*(?:(?:dhcp-[a-z-]+|conf-file|conf-dir|addn-hosts|host-record) *=|read-ethers *$)|^\d{1,10} (?:[\da-f]{2}:){5}[\da-f]{2} [\d.]+ \S+ \S+$/m,
  ],
];

/** The signs of these formats also occur in programs and manuals, so most lines must have the format's shape too. */
const lineShapes: Partial<Record<Format | "cluster", RegExp>> = {
  slurm: /^\s*(?:\w+ *[+-]?= *[^\s(]*(?:\s+\w+ *=.*|\s*\\)?\s*$|include\s)/i,
  confluent: /^\s*[^\s:]+:\s+[a-z][\w.-]*:/,
};

/** Recognizes the format of a file by its content. Returns undefined if nothing points to any format. */
export function detectFormat(text: string): Detection | undefined {
  const lines = text
    .matchAll(/[^\n]+/g)
    .map(([line]) => line)
    .filter((line) => !/^\s*(?:#|\/\/|$)/.test(line))
    .take(200)
    .toArray();
  const isJson = /^\s*(?:[{[]|\/\*|<\?include|"[\w-]+"\s*:)/.test(lines[0] ?? "");
  const signs = isJson ? [...jsonSigns, ...lineSigns] : lineSigns;
  const sample = lines.map((line) => line.replace(/\s#.*/, "").slice(0, 2000));
  const most = (test: (line: string) => boolean): boolean => sample.filter(test).length * 2 > sample.length;
  const hasShape = (format: Format | "cluster"): boolean => {
    const shape = isJson ? undefined : lineShapes[format];
    return shape === undefined || most((line) => shape.test(line));
  };
  const [format] = signs.find(([each, sign]) => sign.test(text) && hasShape(each)) ?? [];
  if (format !== undefined) return { format, isCertain: true };
  const isHeader = (line: string): boolean =>
    !/[\da-f]{2}:[\da-f]{2}|\d\.\d+\.\d/i.test(line) && countKeyColumns(line.split(/[,;\t|]/)) >= 2;
  if (isAnsibleIni(sample)) return { format: "ansible", isCertain: true };
  if (sample.slice(0, 20).some(isHeader) && isTable(text)) return { format: "csv", isCertain: true };
  if (most(isEthersLine)) return { format: "ethers", isCertain: false };
  if (most(isHostsLine)) return { format: "hosts", isCertain: false };
  const hasDhcpHostField = (line: string): boolean =>
    /(?:^|,) *(?:(?:set|id|net|tag):\S|(?:infinite|ignore|\d+[mhdw]) *$)/.test(line);
  const isDhcpHost = (line: string): boolean =>
    line.includes(",") && !/[={]|: /.test(line.replaceAll(/"[^"]*"/g, ""));
  const hasIdentity = (line: string): boolean => /(?:^|,) *id:/.test(line) || line.split(",").some(isAddress);
  if (sample.some(hasDhcpHostField) && most(isDhcpHost) && sample.some(hasIdentity))
    return { format: "dnsmasq", isCertain: false };
  return !isJson && isTable(text) ? { format: "csv", isCertain: false } : undefined;
}

/** Any INI file has sections, but only an inventory has nothing in them except hosts and their variables. */
function isAnsibleIni(sample: readonly string[]): boolean {
  const lines = sample.map((line) => line.trim()).filter((line) => !line.startsWith(";"));
  const hosts = lines.filter((line) => !/^\[[^\s:\]]+\]$/.test(line));
  if (hosts.some((line) => /^[\w.:[\]-]+\s(?:.*\s)?ansible_\w+=/.test(line) && !line.startsWith("export ")))
    return true;
  const hasSign =
    hosts.length < lines.length || hosts.some((line) => /\[\w*:\w+(?::\d+)?\]|\s(?:ip|mac)\w*=/.test(line));
  return hasSign && hosts.length > 0 && hosts.every((line) => /^[\w[][\w.:[\]-]*(?:\s+\w+=.*)?$/.test(line));
}

function isAddress(word: string): boolean {
  return (readMac(word).value ?? readIpv4(word).value) !== undefined;
}

function isEthersLine(line: string): boolean {
  return /^\s*[\da-f]{1,2}(?:[:-][\da-f]{1,2}){5}\s+[\w.-]+\s*$/i.test(line);
}

function isHostsLine(line: string): boolean {
  const [address = "", ...names] = splitWords(line);
  return (
    /^(?:\d+(?:\.\d+){3}|[\da-f:]*::[\da-f:%\w]*)$/i.test(address) &&
    names.length > 0 &&
    names.every((name) => /^[\w.-]+$/.test(name) && !isAddress(name))
  );
}
