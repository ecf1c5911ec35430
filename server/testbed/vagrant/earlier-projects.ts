// A project runs the host's current `provision`, but its head is usually as old as the project, and rejects unknown keys.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseDocument } from "yaml";
import { orUndefined } from "../../base/lib/errors.ts";
import { exceptionsFile } from "../../state/model/isolation.ts";

/** For each release, the configuration keys that it added, and a text that it added to a support file. Projects record no version. */
const releases = {
  "0.7.0": { file: "project.rb", text: "hide_state_from_git", keys: ["testCluster"] },
  "0.6.0": {
    file: "project.rb",
    text: "FileUtils.rm_f(",
    keys: ["nicNumbering", "locale", "health.allowDegradedBonds"],
  },
  "0.5.0": { file: "setup-head.sh", text: "Restart=on-failure", keys: ["imageIpxe"] },
  "0.4.0": {
    file: "domain_xml.rb",
    text: "watchdog",
    keys: ["nfs.leaseSeconds", "smallInitrds", "recovery"],
  },
  "0.3.0": {
    file: "cluster.rb",
    text: "Joiner",
    keys: ["cluster.gossipSlowdown", "accounts.checkAccess", "timezone", "requireTls", "health"],
  },
};

/** Returns the head's configuration without the keys that are newer than the project in `directory`, if that has one. */
export function configForProject(config: string, directory: string): string {
  // Only a current head can use this file, so the project's head has been upgraded.
  if (existsSync(join(directory, exceptionsFile))) return config;
  const newer: string[] = [];
  for (const { file, text, keys } of Object.values(releases)) {
    const content = orUndefined(() => readFileSync(join(directory, "provision", file), "utf8"));
    if (content === undefined || content.includes(text)) break;
    newer.push(...keys);
  }
  if (newer.length === 0) return config;
  const document = parseDocument(config);
  for (const key of newer) document.deleteIn(key.split("."));
  return document.toString({ lineWidth: 0 });
}
