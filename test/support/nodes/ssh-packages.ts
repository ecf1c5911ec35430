/** OpenSSH's server and Debian's Ansible, which `scripts/setup --test` has unpacked without installing them. */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { provisionCommand } from "../../../server/paths.ts";

const packages = "/var/cache/provision-test/ssh";

/** Runs "$@" where the directory "$0" is root's home, and where sshd has its user and its empty directory. */
const privateAccounts = `set -e
printf 'root:*:0:0::%s:/bin/sh\\nsshd:*:65534:65534::/:/bin/false\\n' "$0" >"$0/passwd"
mount --bind "$0/passwd" /etc/passwd
echo 'root:*:::::::' >"$0/shadow"
mount --bind "$0/shadow" /etc/shadow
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
  return [
    "unshare",
    "--mount",
    "sh",
    "-c",
    privateAccounts,
    home,
    "env",
    `LD_LIBRARY_PATH=${libraries}`,
    ...sshd,
  ];
}

/** Returns the command line of one of Ansible's programs, which keeps its files in `home`. */
export function ansibleCommand(home: string, program: string, ...args: string[]): string[] {
  const env = {
    PYTHONPATH: join(packages, "usr/lib/python3/dist-packages"),
    HOME: home,
    LC_ALL: "C.UTF-8",
    ANSIBLE_INVENTORY_UNPARSED_FAILED: "true",
    // A shared connection would outlive the test, and would hide a host key that sftp does not know.
    ANSIBLE_SSH_ARGS: "-F /dev/null -o UserKnownHostsFile=/dev/null -o BatchMode=yes",
  };
  const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`);
  return ["env", ...variables, join(packages, "usr/bin", program), ...args];
}

/** Writes the inventory script of docs/nodes.md for a head, and returns its path. */
export function writeInventoryScript(directory: string, config: string): string {
  const file = join(directory, "inventory");
  writeFileSync(file, `#!/bin/sh\nexec ${provisionCommand} --config ${config} export --format ansible\n`, {
    mode: 0o755,
  });
  return file;
}
