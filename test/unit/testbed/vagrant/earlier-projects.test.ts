import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { parse } from "yaml";
import { vagrantDirectory } from "../../../../server/paths.ts";
import { testMark } from "../../../../server/state/config/test-head.ts";
import { labAddresses } from "../../../../server/testbed/lab/lab-subnet.ts";
import { configForProject } from "../../../../server/testbed/vagrant/earlier-projects.ts";
import { headConfig } from "../../../../server/testbed/vagrant/head-config.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const config = headConfig(labAddresses([]), "tcg", undefined, { absentServers: ["store"] });

/** The releases from the newest down, each with the support file that the next one changed. */
const releases = [
  ["0b01592", "project.rb"],
  ["b8c5a61", "setup-head.sh"],
  ["ff603ea", "domain_xml.rb"],
  ["6fbfaa9", "cluster.rb"],
] as const;

function keysOf(value: unknown, path: readonly string[] = []): string[] {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return [path.join(".")];
  return Object.entries(value).flatMap(([key, inner]) => keysOf(inner, [...path, key]));
}

test("a current project gets the whole configuration", () => {
  assert.equal(configForProject(config, vagrantDirectory), config);
});

test("the project of an earlier release gets exactly the keys that its head knows", (context) => {
  const project = temporaryDirectory(context);
  mkdirSync(join(project, "provision"));
  for (const [release, file] of releases) {
    writeFileSync(join(project, "provision", file), "");
    const recording = join(import.meta.dirname, "../../../compat/releases", release, "interface.json");
    const { configurationKeys } = JSON.parse(readFileSync(recording, "utf8")) as {
      configurationKeys: string[];
    };
    const text = configForProject(config, project);
    assert.deepEqual(
      keysOf(parse(text)),
      keysOf(parse(config)).filter((key) => configurationKeys.includes(key)),
      release,
    );
    assert.ok(text.startsWith(testMark("vagrant")));
  }
});

test("a project whose set-up does not look for chronyd gets no NTP server", (context) => {
  const project = temporaryDirectory(context);
  mkdirSync(join(project, "provision"));
  writeFileSync(join(project, "provision/project.rb"), "");
  assert.match(configForProject(config, project), /^ +ntp: true/m);
  writeFileSync(join(project, "provision/setup-head.sh"), "");
  assert.match(configForProject(config, project), /^ +ntp: false/m);
  // An upgrade of the head's package leaves its images as they are.
  writeFileSync(join(project, "vagrant-allow.yaml"), "");
  assert.match(configForProject(config, project), /^ +ntp: false/m);
});
