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

/** Returns the head's configuration without what is newer than the project in `directory`, if that has one. */
export function configForProject(config: string, directory: string): string {
  const lacks = (file: string, text: string): boolean =>
    orUndefined(() => readFileSync(join(directory, "provision", file), "utf8"))?.includes(text) === false;
  const document = parseDocument(config);
  // Boxes before 0.5.0 have no chronyd. Their set-up does not check that, and would wait for the failed NTP server.
  const lacksChronyd = lacks("setup-head.sh", "chronyd");
  if (lacksChronyd) document.setIn(["networkServices", "ntp"], false);
  const newer: string[] = [];
  // Only a current head can use this file, so the project's head has been upgraded.
  const isUpgraded = existsSync(join(directory, exceptionsFile));
  for (const { file, text, keys } of Object.values(releases)) {
    if (isUpgraded || !lacks(file, text)) break;
    newer.push(...keys);
  }
  if (newer.length === 0 && !lacksChronyd) return config;
  for (const key of newer) document.deleteIn(key.split("."));
  return document.toString({ lineWidth: 0 });
}
