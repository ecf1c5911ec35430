import assert from "node:assert/strict";
import { appendFileSync } from "node:fs";
import { test } from "node:test";
import { mirrorsForDebian, mirrorsOf } from "../../../server/nodes/image/mirrors/locations.ts";
import { mirrorSettings } from "../../../server/cli/commands/images/mirror-flag.ts";
import type { Run } from "../../../server/cli/run.ts";
import { loadConfig } from "../../../server/state/config/load.ts";
import { headDirectory } from "./fake-head.ts";

function settings(config: string, ...mirror: string[]): ReturnType<typeof mirrorSettings> {
  return mirrorSettings({ options: { config, mirror }, context: { env: {} } } as unknown as Run);
}

test("--mirror takes the place of the configured mirror with the same name", (t) => {
  const { config, directory } = headDirectory(t);
  appendFileSync(
    config,
    "mirrors: { debian: http://a/debian/, epel: /epel, registries: { quay.io: a/quay } }\n",
  );
  const flags = [
    `file://${directory}/`,
    "debian-security=HTTP://b/s",
    "epel=https://u:p=@b/e",
    "docker.io=http://b:5000",
  ];
  assert.deepEqual(settings(config, ...flags), {
    debian: "http://a/debian",
    distribution: directory,
    debianSecurity: "http://b/s",
    epel: "https://u:p%3D@b/e",
    registries: { "quay.io": "https://a/quay", "docker.io": "http://b:5000" },
  });
});

test("an invalid mirror is refused, and its password is not shown", (t) => {
  const { config } = headDirectory(t);
  for (const flag of [
    "",
    "mirror.example",
    "ftp://u:secret@a",
    "http://a/?x",
    "suse=http://a",
    "docker.io=u:secret@a",
    "/nonexistent",
  ])
    assert.throws(
      () => settings(config, flag),
      (error: Error) => !JSON.stringify([error, error.message]).includes("secret"),
    );
  appendFileSync(config, "mirrors: { debian: 'ftp://u:secret@a' }\n");
  assert.throws(
    () => loadConfig(config),
    (error: Error) =>
      /expected an http/.test(JSON.stringify(error)) && !JSON.stringify(error).includes("secret"),
  );
});

test("a configuration that cannot be loaded is refused, unless --mirror names the server", (t) => {
  const { config } = headDirectory(t);
  appendFileSync(config, "mirrors: [\n");
  const context = { env: {} };
  const given = (options: object) =>
    mirrorSettings({
      options: { config, ...options },
      context,
      terminal: { err: () => {} },
    } as unknown as Run);
  assert.throws(() => given({}), /cannot read the configured mirrors/);
  assert.deepEqual(given({ mirror: ["http://a/debian"] }), { distribution: "http://a/debian" });
  assert.deepEqual(given({ dryRun: true }), {});
});

test("a mirror without a name applies only to the distribution that is built", () => {
  const rocky = { name: "Rocky", family: "rpm", ids: ["rocky"] } as const;
  const mirrors = { distribution: "http://a/rocky", debian: "http://a/debian" };
  assert.deepEqual(mirrorsOf(rocky, mirrors), [{ name: "rocky", location: "http://a/rocky" }]);
  assert.deepEqual(mirrorsForDebian(rocky, mirrors), { debian: "http://a/debian" });
  assert.throws(() => mirrorsOf({ ...rocky, ids: ["fedora"] }, mirrors), /its repositories are unknown/);
});
