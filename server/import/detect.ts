import { readIpv4, readMac } from "../lib/read-address.ts";
import { splitWords } from "./draft.ts";
import type { Format } from "./formats.ts";
import { countKeyColumns } from "./table-headers.ts";

/** `isCertain` is false for lines of bare values, which several formats can read. */
export type Detection = { format: Format | "cluster"; isCertain: boolean };

/** Text that only one format has, in the order of testing. */
const jsonSigns: readonly (readonly [Format, RegExp])[] = [
  ["kea", /"(?:Dhcp[46]|subnet4|reservations|hw-address)"\s*:/],
  ["cobbler", /"interfaces"\s*:\s*\{|"(?:mac_address|distro|kernel_options)"\s*:/],
  ["grendel", /"interfaces"\s*:\s*\[|"boot_image"\s*:/],
  ["warewulf", /"(?:nodeprofiles|network devices)"\s*:/],
];

const lineSigns: readonly (readonly [Format | "cluster", RegExp])[] = [
  ["cluster", /^version: *1\b/m],
  ["warewulf", /^(?:nodeprofiles|nodes|WW_INTERNAL):/m],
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

/** Recognizes the format of a file by its content. Returns undefined if nothing points to any format. */
export function detectFormat(text: string): Detection | undefined {
  const lines = text.split("\n").filter((line) => !/^\s*(?:#|\/\/|$)/.test(line));
  const isJson = /^\s*(?:[{[]|\/\*|<\?include|"[\w-]+"\s*:)/.test(lines[0] ?? "");
  const signs = isJson ? [...jsonSigns, ...lineSigns] : lineSigns;
  const [format] = signs.find(([, sign]) => sign.test(text)) ?? [];
  if (format !== undefined) return { format, isCertain: true };
  const sample = lines.slice(0, 200).map((line) => line.replace(/\s#.*/, "").slice(0, 2000));
  const most = (test: (line: string) => boolean): boolean => sample.filter(test).length * 2 > sample.length;
  const isHeader = (line: string): boolean =>
    !/[\da-f]{2}:[\da-f]{2}|\d\.\d+\.\d/i.test(line) && countKeyColumns(line.split(/[,;\t|]/)) >= 2;
  if (sample.slice(0, 20).some(isHeader)) return { format: "csv", isCertain: true };
  if (most(isEthersLine)) return { format: "ethers", isCertain: false };
  if (most(isHostsLine)) return { format: "hosts", isCertain: false };
  if (sample.some((line) => /(?:^|,) *(?:(?:set|id|net|tag):|(?:infinite|ignore|\d+[mhdw]) *$)/.test(line)))
    return { format: "dnsmasq", isCertain: false };
  const isTable = sample.some((line) => /[,;\t|]/.test(line) || splitWords(line).some(isAddress));
  return !isJson && (isTable || countKeyColumns(sample.slice(0, 1)) > 0)
    ? { format: "csv", isCertain: false }
    : undefined;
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
