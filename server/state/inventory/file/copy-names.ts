import { basename, dirname, parse } from "node:path";
import type { FileContent } from "../../model/settings/file-content.ts";

type NamedFile = { path: string; content: FileContent | undefined };

/** Returns a function that finds the secret of which a file in the same directory may be a copy. */
export function namesakesAmong(secrets: Iterable<NamedFile>): (file: NamedFile) => string | undefined {
  const byDirectory = Map.groupBy(secrets, ({ path }) => dirname(path));
  return (file) => byDirectory.get(dirname(file.path))?.find((secret) => isCopy(file, secret))?.path;
}

/**
 * Returns true for names such as `sssd.conf.old`, `Copy of sssd.conf` and `sssd (2).conf`, but not for the public half of a key.
 * With another suffix, as in `sssd.conf.md`, the content decides.
 */
function isCopy(file: NamedFile, original: NamedFile): boolean {
  const [name, secret] = [basename(file.path), basename(original.path)];
  const { name: stem, ext } = parse(secret);
  if (name === secret || !name.includes(stem) || /\b(?:pub|public|crt|cert|example|sample)\b/.test(name))
    return false;
  const [whole, start, end] = [secret, stem, ext].map((part) => RegExp.escape(part));
  const copy = String.raw`(?:copy(?: of)?|old|new|bak|backup|orig|saved?|tmp|prev|v?\d+)`;
  const leftover = String.raw`(?:${copy}|bk|bck|bkp|original|previous|rej|sw[op]|rpm(?:save|orig|new)|(?:dpkg|ucf)-[a-z]+)`;
  const forms = [
    // Without an extension, a name such as "token" is also the start of unrelated names.
    ...(ext === "" ? [] : [`^[._]*${whole}(?:[~-]?$|(?:.*[^a-z\\d])?${leftover}(?![a-z]))`]),
    `^${copy}[ ._-]+${whole}$`,
    `^${start}(?:[ ._(-]+${copy}\\)?)+${end}$`,
  ];
  return new RegExp(forms.join("|"), "i").test(name) || (name.includes(secret) && resembles(file, original));
}

/** Returns true if a text has at least half of the lines of a secret. */
function resembles({ content }: NamedFile, { content: secret }: NamedFile): boolean {
  if (typeof content !== "string" || typeof secret !== "string") return false;
  const [own, lines] = [linesOf(content), linesOf(secret)];
  return lines.size > 0 && lines.intersection(own).size * 2 >= lines.size;
}

function linesOf(text: string): Set<string> {
  return new Set(text.match(/\S.*/g));
}
