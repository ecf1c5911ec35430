import { basename, dirname, parse } from "node:path";

/** Returns a function that finds the secret after which a file in the same directory is named. */
export function namesakesAmong(secrets: Iterable<string>): (file: string) => string | undefined {
  const byDirectory = Map.groupBy(secrets, (path) => dirname(path));
  return (file) =>
    byDirectory.get(dirname(file))?.find((secret) => isNamedAfter(basename(file), basename(secret)));
}

/** Returns true for names such as `sssd.conf.old`, `Copy of sssd.conf` and `sssd (2).conf`, but not for the public half of a key. */
function isNamedAfter(name: string, secret: string): boolean {
  const { name: stem, ext } = parse(secret);
  if (name === secret || !name.includes(stem) || /\b(?:pub|public|crt|cert|example|sample)\b/.test(name))
    return false;
  const [whole, start, end] = [secret, stem, ext].map((part) => RegExp.escape(part));
  const copy = String.raw`(?:copy(?: of)?|old|new|bak|backup|orig|saved?|tmp|prev|v?\d+)`;
  const forms = [
    // Without an extension, a name such as "token" is also the start of unrelated names.
    ...(ext === "" ? [] : [`^[._]*${whole}`]),
    `^${copy}[ ._-]+${whole}$`,
    `^${start}(?:[ ._(-]+${copy}\\)?)+${end}$`,
  ];
  return new RegExp(forms.join("|"), "i").test(name);
}
