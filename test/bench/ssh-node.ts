import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import type { RivalProgram } from "./rivals.ts";

export type SshNode = {
  /** Words before a command that is to run there, over a connection that is open already. */
  prefix: string;
  stop: () => Promise<void>;
};

/**
 * OpenSSH's server in the network of a machine of a rack, and a master connection to it from another. `home`, `node`: options of nsenter;
 * `directory`: for its keys and settings, which are its own. It sees a file of its own as /etc/passwd, and an empty /run, so the machine needs no user `sshd`.
 */
export async function startSsh(
  sshd: RivalProgram,
  { directory, home, node, address }: { directory: string; home: string; node: string; address: string },
): Promise<SshNode> {
  mkdirSync(directory, { mode: 0o700 });
  const file = (name: string): string => join(directory, name);
  for (const key of ["host", "user"])
    await execa("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", file(key)]);
  // Root logs in without this machine's own settings, by a shell that is quick to start.
  const users = [`root:x:0:0::${directory}:/bin/sh`, "sshd:x:65533:65534::/run/sshd:/usr/sbin/nologin"];
  writeFileSync(file("passwd"), `${users.join("\n")}\n`);
  const settings = [
    `HostKey ${file("host")}`,
    `AuthorizedKeysFile ${file("user.pub")}`,
    `PidFile none`,
    "PermitRootLogin yes",
    "StrictModes no",
    "UsePAM no",
    "MaxSessions 64",
    `ListenAddress ${address}`,
  ];
  writeFileSync(file("sshd_config"), `${settings.join("\n")}\n`);
  const prepare = `mount --bind ${file("passwd")} /etc/passwd && mount -t tmpfs none /run && mkdir /run/sshd`;
  const serve = `${prepare} && exec ${sshd.command.join(" ")} -D -e -f ${file("sshd_config")}`;
  const server = execa("nsenter", [node, "unshare", "--mount", "sh", "-c", serve], {
    reject: false,
    stdin: "ignore",
    stdout: "ignore",
  });
  const options = {
    ControlPath: file("master"),
    IdentityFile: file("user"),
    StrictHostKeyChecking: "no",
    UserKnownHostsFile: file("known"),
    LogLevel: "ERROR",
    ConnectionAttempts: "20",
  };
  const words = Object.entries(options).flatMap(([name, value]) => ["-o", `${name}=${value}`]);
  const login = `root@${address}`;
  const master = await execa("nsenter", [home, "ssh", "-F", "none", ...words, "-M", "-f", "-N", login], {
    reject: false,
    stdin: "ignore",
    stdout: "ignore",
    stderr: "ignore",
  });
  const stop = async (): Promise<void> => {
    await execa("ssh", ["-F", "none", ...words, "-O", "exit", login], { reject: false });
    server.kill();
    await server;
  };
  if (master.exitCode !== 0) {
    await stop();
    throw new Error(`the SSH server did not start: ${(await server).stderr}`);
  }
  return { prefix: `ssh -F none ${words.join(" ")} ${login}`, stop };
}
