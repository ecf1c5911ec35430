import { AppError } from "../../base/lib/errors.ts";

/**
 * Returns the option that makes OpenSSH 8.5 or later trust a node's host key from the inventory, without a file of known hosts.
 * It contains no quotes.
 */
export function hostKeyOption({ name, sshHostKey }: { name: string; sshHostKey: string }): string {
  const key = /^ssh-ed25519 [A-Za-z0-9+/]+=*/.exec(sshHostKey)?.[0];
  if (key === undefined) throw new AppError("invalid", `the SSH host key of ${name} is not an Ed25519 key`);
  return `KnownHostsCommand=/bin/echo %H ${key}`;
}
