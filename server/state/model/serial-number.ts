import type { Reading } from "../../base/lib/read-address.ts";

/** The serial number of a machine (SMBIOS type 1), in upper case and without spaces, because delivery lists and firmware differ in both. */
export type Serial = string & { readonly __brand: "Serial" };

/** The length that SMBIOS 2.6 allows for a string. */
const longestSerial = 64;

/** Manufacturers leave these values in the field, or people type them for a missing one. Only letters and digits are compared. */
const placeholders = [
  /^TOBEFILLED|^DEFAULTSTRING|^TYPE\dPRODUCT/,
  /^(?:SYSTEM|CHASSIS|BASEBOARD|BOARD|PRODUCT)?SERIAL(?:NUMBER|NUM|NO)?$/,
  /^NOT(?:SPECIFIED|APPLICABLE|AVAILABLE|PRESENT|SETTABLE|SET|DEFINED)$/,
  /^(?:NA|NONE|NULL|UNKNOWN|UNDEFINED|UNSPECIFIED|INVALID|EMPTY|DEFAULT|OEM|TBD|TBA|TBC|PENDING)$/,
  /^(?:SYS|SSN|BSS|MB)?0?(?:1234567890)*12345(?:6|67|678|6789|6789AB|6789ABCDEF)?$/,
  /^(?:SYS|SSN|BSS|MB)?0?(?:1234567890)+(?:1|12|123|1234)?$/,
  /^(?:0*|F+|X+|1{6,}|9{6,})$/,
];

/** Reads a serial number. A placeholder is an error, because many machines share it. */
export function readSerial(text: string): Reading<Serial> {
  const serial = text.replaceAll(/[\s\u200B]/g, "");
  if (serial === "") return { error: "is empty" };
  if (serial.length > longestSerial || !/^[!-+\--~]+$/.test(serial))
    return { error: `is not a serial number of up to ${longestSerial} ASCII characters without commas` };
  const value = serial.toUpperCase();
  if (/^\d\.\d+E\+\d+$/.test(value))
    return {
      error: "is a number that a spreadsheet has rounded; format the column as text and enter it again",
    };
  const letters = value.replaceAll(/[^A-Z0-9]/g, "");
  return placeholders.some((pattern) => pattern.test(letters))
    ? { error: "is a placeholder, not the serial number of one machine" }
    : { value: value as Serial };
}
