/** The paths of the SSH server's files that a site can set with `files`. */
export const sshdConfigFile = "/etc/ssh/sshd_config";
export const sshdConfigDirectory = "/etc/ssh/sshd_config.d";

/** Returns true for a file that sshd includes in its configuration. */
export function isSshdDropIn(path: string): boolean {
  return /^\/etc\/ssh\/sshd_config\.d\/[^/.][^/]*\.conf$/.test(path);
}

/** Returns true for a private host key of the site. sshd uses one key of each type, and the Ed25519 key is Provision's. */
export function isSiteHostKey(path: string): boolean {
  return /^\/etc\/ssh\/ssh_host_(?:rsa|ecdsa)_key$/.test(path);
}

export function isHostCertificate(path: string): boolean {
  return /^\/etc\/ssh\/ssh_host_(?:rsa|ecdsa|ed25519)_key-cert\.pub$/.test(path);
}

/** Parses a line of an sshd configuration. The keyword is in lower case. */
export function sshdOptionOf(line: string): { keyword: string; value: string } | undefined {
  const [, word, value = ""] = /^[\s=]*"?(\w+)["\s=][\s=]*(.*)/.exec(line) ?? [];
  return word === undefined ? undefined : { keyword: word.toLowerCase(), value };
}

/** Returns the options of an sshd configuration that apply to all connections, with their keywords in lower case. */
export function globalSshdOptions(text: string): { keyword: string; value: string }[] {
  let isGlobal = true;
  const options = text.split("\n").flatMap((line) => sshdOptionOf(line) ?? []);
  return options.flatMap(({ keyword, value }) => {
    if (keyword === "match") isGlobal = /^all\s*(?:#|$)/i.test(value);
    return isGlobal && keyword !== "match" ? [{ keyword, value }] : [];
  });
}
