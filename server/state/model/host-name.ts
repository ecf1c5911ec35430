import { plainValue, type Reading } from "../../base/lib/read-address.ts";
import { isNodeName } from "./node.ts";

/** Reads a host name in any case, with or without a domain, and returns its first label in lower case. */
export function readHostName(text: string): Reading<string> {
  const plain = plainValue(text).toLowerCase();
  if (/^\d+(?:\.\d+)+$/.test(plain)) return { error: "is an address, not a host name" };
  const [label = "", ...domain] = plain.replace(/\.$/, "").split(".");
  if (isNodeName(label) && domain.every((part) => /^[\w-]+$/.test(part))) return { value: label };
  const suggestion = toLabel(label);
  const advice = suggestion === undefined || suggestion === label ? "" : `; did you mean ${suggestion}?`;
  return { error: `is not a valid host name${advice}` };
}

/** Converts free text to a valid node or group name: `Login Node` becomes `login-node`. */
export function toLabel(text: string): string | undefined {
  const label = text
    .normalize("NFKD")
    .replaceAll(/[\p{M}\p{Cf}]/gu, "")
    .toLowerCase()
    .replaceAll(/[^a-z0-9-]+/g, "-")
    .split("-")
    .filter((part) => part !== "")
    .join("-");
  return isNodeName(label) ? label : undefined;
}

/** Converts a range in xCAT's notation, `n001-n004`, to `n[001-004]`. Returns undefined for any other text. */
export function bracketedRange(text: string): string | undefined {
  const { stem, from, to } =
    /^(?<stem>[a-z](?:[a-z0-9-]{0,60}[a-z-])?)(?<from>\d{1,15})(?:-|\.\.)\k<stem>(?<to>\d{1,15})$/i.exec(text)
      ?.groups ?? {};
  return Number(from) < Number(to) ? `${stem}[${from}-${to}]` : undefined;
}
