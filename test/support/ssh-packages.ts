/** OpenSSH's server and Debian's Ansible, which `scripts/setup --test` has unpacked without installing them. */
import { existsSync } from "node:fs";
import { join } from "node:path";

const packages = "/var/cache/provision-test/ssh";

/** Runs "$@" where the directory "$0" is root's home, and where sshd has its user and its empty directory. */
const privateAccounts = `set -e
printf 'root:*:0:0::%s:/bin/sh\\nsshd:*:65534:65534::/:/bin/false\\n' "$0" >"$0/passwd"
mount --bind "$0/passwd" /etc/passwd
mount --bind /dev/null /etc/shadow
mount -t tmpfs -o mode=755 none /run
mkdir /run/sshd
exec "$@"`;

/** Returns the command line of an SSH server. `home` has the files `host-key` and `authorized_keys`. */
export function sshdCommand(home: string): string[] {
  // Since version 9.8, sshd starts other programs for a session.
  const helpers = Object.entries({ SshdSessionPath: "sshd-session", SshdAuthPath: "sshd-auth" })
    .map(([option, name]) => [option, join(packages, "usr/lib/openssh", name)] as const)
    .filter(([, file]) => existsSync(file));
  const options = [
    ["HostKey", join(home, "host-key")],
    ["AuthorizedKeysFile", join(home, "authorized_keys")],
    ["StrictModes", "no"],
    ["PasswordAuthentication", "no"],
    ["Subsystem", "sftp internal-sftp"],
    ...helpers,
  ].flatMap(([option, value]) => ["-o", `${option}=${value}`]);
  const libraries = ["x86_64", "aarch64"].map((name) => `${packages}/usr/lib/${name}-linux-gnu`).join(":");
  const sshd = [join(packages, "usr/sbin/sshd"), "-D", "-e", "-f", "/dev/null", ...options];
  return ["unshare", "--mount", "sh", "-c", privateAccounts, home, "env", `LD_LIBRARY_PATH=${libraries}`, ...sshd];
}
