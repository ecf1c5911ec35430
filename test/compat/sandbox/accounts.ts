/** Gives the sandbox users and groups that do not depend on the machine, because the head copies them to nodes. */
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { etc } from "./layout.ts";

/** Keeps the machine's accounts that HAProxy and chronyd need. */
function systemLines(file: string): string {
  const lines = readFileSync(file, "utf8").match(/^(?:root|nobody|nogroup|haproxy|_chrony):.*$/gm) ?? [];
  return `${lines.join("\n")}\n`;
}

const files = {
  passwd: `${systemLines("/etc/passwd")}alice:x:2001:2001:Alice:/home/alice:/bin/bash\narchiver:x:1500:1500::/srv:/bin/sh\n`,
  group: `${systemLines("/etc/group")}alice:x:2001:\narchiver:x:1500:\nphysics:x:1501:alice\n`,
  shadow: "",
  "nsswitch.conf": "passwd: files\ngroup: files\nshadow: files\nhosts: files\n",
};

export function resetAccounts(): void {
  for (const [name, text] of Object.entries(files)) writeFileSync(`${etc}/${name}`, text);
}

export function mountAccounts(): void {
  mkdirSync(etc);
  resetAccounts();
  for (const name of Object.keys(files)) execFileSync("mount", ["--bind", `${etc}/${name}`, `/etc/${name}`]);
}
