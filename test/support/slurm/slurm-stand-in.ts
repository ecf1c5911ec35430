import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, realpathSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

/** Like the real one, it stays in the foreground, listens on Slurm's port, and exits if the configuration has an unknown key. */
const slurmctld = `#!/bin/sh
if grep -q ^NoSuchKey= /etc/slurm/slurm.conf; then
  echo "slurmctld: fatal: Unable to process configuration file" >&2
  exit 1
fi
exec httpd -f -p 6817
`;

/** Like the real one, it listens on its port, closes a connection whose client has closed it, and exits for an unknown key. */
const slurmdbd = slurmctld
  .replace("/etc/slurm/slurm.conf", "/run/slurmdbd-settings/slurmdbd.conf")
  .replace("slurmctld", "slurmdbd")
  .replace("6817", "6819");

/** Like the real one, it goes to the background once it listens, unless its first argument is --foreground, and closes each connection after one response. */
const munged = `#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
int main(int count, char **words) {
  int stays = count > 1 && strcmp(words[1], "--foreground") == 0;
  struct sockaddr_un address = {AF_UNIX, "/run/munge/munge.socket.2"};
  int server = socket(AF_UNIX, SOCK_STREAM, 0);
  unlink(address.sun_path);
  if (bind(server, (struct sockaddr *)&address, sizeof address) || listen(server, 8) || (!stays && daemon(0, 0))) return 1;
  for (char message[64];;) {
    int client = accept(server, 0, 0);
    if (read(client, message, sizeof message) > 0) send(client, message, 11, MSG_NOSIGNAL);
    close(client);
  }
}`;

/** Creates a tree in which BusyBox stands in for Slurm, because an image with Slurm takes minutes to build. Returns `root`. */
export function slurmStandIn(root: string): string {
  if (existsSync(root)) return root;
  const busybox = "/bin/busybox";
  const libraries = execFileSync("ldd", [busybox], { encoding: "utf8" }).match(/\/\S+/g) ?? [];
  for (const file of [busybox, ...libraries]) cpSync(realpathSync(file), join(root, file));
  for (const applet of ["sh", "cat", "ln", "grep", "httpd"])
    symlinkSync("busybox", join(root, "bin", applet));
  const loader = libraries.find((file) => file.includes("/ld-")) ?? "";
  cpSync(realpathSync(loader), join(root, "usr/lib", loader.split("/").at(-1) ?? ""));
  const files = {
    "usr/sbin/slurmdbd": slurmdbd,
    "usr/sbin/slurmctld": slurmctld,
    "usr/lib/slurm/auth_munge.so": "",
    "etc/passwd": "root:x:0:0::/:/bin/sh\n",
  };
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    writeFileSync(join(root, name), content, { mode: 0o755 });
  }
  execFileSync("cc", ["-x", "c", "-", "-o", join(root, "usr/sbin/munged")], { input: munged });
  for (const name of ["proc", "sys", "dev", "run", "tmp"]) mkdirSync(join(root, name));
  return root;
}
