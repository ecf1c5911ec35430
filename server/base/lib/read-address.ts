import { type Ipv4, parseIpv4 } from "./ipv4.ts";
import { type Mac, parseMac } from "./mac.ts";

// Parsers for addresses that people wrote: in flags, cells, YAML values and other programs' files. `parseMac` and `parseIpv4`
// remain the strict parsers for what machines send.

/** A parsed value, or a predicate that completes a sentence about the text: `is not a MAC address`. */
export type Reading<T> = { value: T; error?: undefined } | { value?: undefined; error: string };

/** Undoes what word processors and web pages do to a value: invisible characters, full-width forms and typographic dashes. */
export function plainValue(text: string): string {
  if (/^[!-~]*$/.test(text)) return text;
  return text
    .normalize("NFKC")
    .replaceAll(/\p{Cf}/gu, "")
    .replaceAll(/[\p{Pd}\u2212]/gu, "-")
    .trim();
}

/** Reads a MAC address in groups of one, two, three or six bytes, in either case. Single bytes may omit a leading zero. */
export function readMac(text: string): Reading<Mac> {
  const plain = plainValue(text).toLowerCase().replace(/^0x/, "");
  const groups = plain.split(/ ?[:.-] ?| /);
  const width = groups.length === 6 ? 2 : 12 / groups.length;
  const digits = groups.map((group) => (width === 2 && group.length === 1 ? `0${group}` : group));
  const isWellFormed =
    width % 2 === 0 && digits.every((group) => group.length === width && /^[0-9a-f]+$/.test(group));
  if (!isWellFormed) return { error: macError(plain, groups) };
  // Programs that omit leading zeros omit all of them, so a single short byte among padded ones may be a typing error.
  if (groups.filter((group) => group.length === 1).length === 1 && groups.some((group) => /^0./.test(group)))
    return {
      error: `is ambiguous: one byte has a single digit; write ${digits.join(":")} if no digit is missing`,
    };
  const value = parseMac(digits.join(""));
  if (value !== undefined) return { value };
  return {
    error: /^0+$/.test(digits.join(""))
      ? "is all zeros, which is not the MAC address of a NIC"
      : "is not a MAC address of a NIC: its first byte is odd, which makes it a group (multicast) address",
  };
}

function macError(plain: string, groups: readonly string[]): string {
  if (/^(?:\d{7,11}|\d(?:[.,]\d+)?e\+\d+|\d+\.0+)$/.test(plain))
    return "is a number: a spreadsheet has probably converted the MAC address and lost digits; format the column as text and enter it again";
  if (groups.length > 2 && groups.every((group) => /^[0-9a-f]{1,2}$/.test(group)))
    return groups.length === 20 || groups.length === 8
      ? "is an InfiniBand address, not an Ethernet MAC address"
      : `is not a MAC address: it has ${groups.length} bytes instead of 6`;
  if (groups.length === 6 && /^[0-9a-fo:.-]+$/.test(plain) && plain.includes("o"))
    return `is not a MAC address: it has the letter O; did you mean ${plain.replaceAll("o", "0")}?`;
  return "is not a MAC address such as 52:54:00:12:34:56";
}

/** Reads an IPv4 address. A prefix length or netmask after a slash is ignored. */
export function readIpv4(text: string): Reading<Ipv4> {
  const plain = plainValue(text);
  const [address = "", prefix, ...rest] = plain.split("/").map((part) => part.trim());
  const parts = address.split(".");
  const hasValidPrefix = prefix === undefined || readPrefixLength(prefix) !== undefined;
  const value =
    rest.length === 0 && hasValidPrefix && parts.every((part) => /^\d{1,3}$/.test(part))
      ? parseIpv4(parts.map(Number).join("."))
      : undefined;
  if (value === undefined) return { error: ipv4Error(plain) };
  // inet_aton(3) reads 010 as 8. An address in which every part has three digits is padded for sorting, and is decimal.
  const isAmbiguous =
    parts.some((part) => /^0[1-7][0-7]$/.test(part)) && parts.some((part) => part.length < 3);
  return isAmbiguous
    ? { error: `is ambiguous: some programs read a leading zero as octal; write ${value} if it is decimal` }
    : { value };
}

function ipv4Error(plain: string): string {
  if (/^\d{1,3}(?:,\d{3}){3}$|^\d{7,12}$/.test(plain))
    return "is a number, not an IPv4 address: a spreadsheet has probably converted it; format the column as text and enter it again";
  return "is not an IPv4 address such as 10.0.1.1";
}

/** Reads a prefix length (`24`) or a netmask (`255.255.255.0`). */
export function readPrefixLength(text: string): number | undefined {
  if (/^\d{1,2}$/.test(text)) return Number(text) >= 1 && Number(text) <= 32 ? Number(text) : undefined;
  const parts = text.split(".");
  if (parts.length !== 4 || !parts.every((part) => /^\d{1,3}$/.test(part) && Number(part) < 256))
    return undefined;
  const bits = parts.map((part) => Number(part).toString(2).padStart(8, "0")).join("");
  return /^(1+)0*$/.exec(bits)?.[1]?.length;
}
