import { z } from "zod";
import { described } from "../../base/lib/described.ts";
import { parseIpv4, parseSubnet } from "../../base/lib/ipv4.ts";
import { parseIpv6 } from "../../base/lib/ipv6.ts";
import { plainValue, readIpv4 } from "../../base/lib/read-address.ts";

/** Returns the schema of text that `parse` converts to a value. */
export function parsed<T>(parse: (text: string) => T | undefined, expected: string) {
  return z.string({ error: `expected ${expected}` }).transform((text, context) => {
    const value = parse(text);
    if (value !== undefined) return value;
    context.addIssue({ code: "custom", message: `${JSON.stringify(text)} is not ${expected}` });
    return z.NEVER;
  });
}

/** Rewrites every address in a subnet or a range in its canonical form. */
export function withCanonicalAddresses(text: string): string {
  return plainValue(text).replaceAll(/[\d.]+/g, (address) => readIpv4(address).value ?? address);
}

export const ipv4 = z
  .string({ error: "expected an IPv4 address such as 10.0.1.1" })
  .transform((text, context) => {
    const { value, error } = readIpv4(text);
    if (error === undefined) return value;
    context.addIssue({ code: "custom", message: `${JSON.stringify(text)} ${error}` });
    return z.NEVER;
  });
export const ipv6 = parsed(parseIpv6, "an IPv6 address such as fd77::1");
export const anyAddress = parsed(
  (text) => readIpv4(text).value ?? parseIpv6(text),
  "an IP address such as 192.0.2.53",
);
export const subnet = parsed(
  (text) => parseSubnet(withCanonicalAddresses(text)),
  "a subnet such as 10.0.1.0/24",
);
export const addressOrSubnet = parsed((given) => {
  const text = withCanonicalAddresses(given);
  const base = parseIpv4(text.replace(/\/32$/, ""));
  return base === undefined ? parseSubnet(text) : { base, bits: 32 };
}, "an IPv4 address or a subnet such as 10.0.1.0/24");
export const absolutePath = z
  .string()
  .regex(/^\/[^\0]*$/, "expected an absolute path")
  .transform((path) => (path.length > 1 ? path.replace(/\/+$/, "") : path));
export const port = z
  .int("expected a port number")
  .min(1, "expected a port number from 1 to 65535")
  .max(65_535, "expected a port number from 1 to 65535");
export const flag = z.boolean("expected true or false");

/** Returns the schema of an integer in a range. `mostText` is the upper limit as an error shows it. */
export function amount(what: string, least: number, most: number, mostText = String(most)) {
  return z
    .int(`expected ${what}`)
    .min(least, `must be at least ${least}`)
    .max(most, `must be at most ${mostText}`);
}

export function mebibytes(least: number) {
  return amount("a size in MiB", least, 1_048_576, "1048576 (1 TiB)");
}

/** Returns the described schema of a key that is true or false. */
export function toggle(byDefault: boolean, description: string) {
  return described(flag.default(byDefault), description);
}

/** Returns the schema of a map that may be left out, because each of its keys is optional or has a default. */
export function section<Shape extends z.ZodRawShape>(fields: Shape) {
  return z.strictObject(fields).prefault({} as never);
}
