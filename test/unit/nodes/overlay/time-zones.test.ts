import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, readlinkSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test, type TestContext } from "node:test";
import { timeZoneChecks } from "../../../../server/admin/doctor/time-zone-check.ts";
import { LiveDirectory } from "../../../../server/state/inventory/live-directory.ts";
import { withLiveUpdates } from "../../../../server/state/inventory/plan-response.ts";
import type { ContributedFile } from "../../../../server/nodes/overlay/files/file-sources.ts";
import { TimeZones } from "../../../../server/nodes/overlay/time-zones.ts";
import { dnsNode } from "../../../support/network/dns-scene.ts";
import { overlayWithoutPrograms } from "../../../support/nodes/overlay-files.ts";
import { serveHead } from "../../../support/head/served-head.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const tokyo = "/usr/share/zoneinfo/Asia/Tokyo";

/** Installs files in an empty root, as in an image without tzdata, and returns that root. */
function install(t: TestContext, files: readonly ContributedFile[]): string {
  const root = temporaryDirectory(t);
  for (const { path, content, link } of files) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    if (link === undefined) writeFileSync(join(root, path), content);
    else symlinkSync(link, join(root, path));
  }
  return root;
}

/** Returns the offset from UTC that glibc takes from a root's /etc/localtime. */
function offsetIn(root: string): string {
  const env = { TZ: `:${root}/etc/localtime` };
  return execFileSync("/bin/date", ["-d", "2026-01-15", "+%z"], { env, encoding: "utf8" }).trim();
}

test("nodes get the head's zone, whether /etc/localtime is a link or a copy", (t) => {
  const ofHead = (prepare: (localTime: string) => void): readonly ContributedFile[] => {
    const head = temporaryDirectory(t);
    mkdirSync(join(head, "etc"));
    cpSync(tokyo, join(head, tokyo));
    prepare(join(head, "etc/localtime"));
    const node = dnsNode(1, "n1", "10.0.1.11");
    return new TimeZones("head", head).source.of(node, new LiveDirectory())?.files ?? assert.fail();
  };
  const linked = install(
    t,
    ofHead((file) => symlinkSync(tokyo, file)),
  );
  assert.deepEqual([offsetIn(linked), readlinkSync(join(linked, "etc/localtime"))], ["+0900", `..${tokyo}`]);
  assert.equal(
    offsetIn(
      install(
        t,
        ofHead((file) => cpSync(tokyo, file)),
      ),
    ),
    "+0900",
  );
  assert.deepEqual(
    ofHead(() => {}),
    [],
  );
});

test("a group's zone and locale take precedence, and a zone that the head lacks is refused", async (t) => {
  const { core, run, refuse } = await serveHead(t, "timezone: Asia/Tokyo");
  await run("add-group", "eu", "--setting", "timezone=Europe/Vienna", "--setting", "locale=de_AT.UTF-8");
  await run("add-node", "n1");
  await run("add-node", "n2", "--group", "eu");
  const rootOf = async (name: string): Promise<string> => {
    const files = await overlayWithoutPrograms(core, core.directory.byName(name) ?? assert.fail());
    return install(
      t,
      files.filter(({ live }) => live === true),
    );
  };
  const [first, second] = [await rootOf("n1"), await rootOf("n2")];
  assert.deepEqual([offsetIn(first), offsetIn(second)], ["+0900", "+0100"]);
  const files = ["etc/timezone", "etc/default/locale"];
  assert.equal(
    execFileSync("cat", files, { cwd: second, encoding: "utf8" }),
    "Europe/Vienna\nLANG=de_AT.UTF-8\n",
  );
  for (const [setting, error] of [
    ["timezone=Europe/Viena", /no such time zone .*Europe\/Viena/],
    ["timezone=Europe", /no such time zone/],
    ["timezone=Etc/../../../../etc/passwd", /expected head, or a time zone/],
    ["locale=de_AT", /expected a UTF-8 locale/],
  ] as const)
    assert.match(await refuse("set-group", "eu", "--setting", setting), error);
});

test("nodes boot without a zone if the configuration has none, or one that the head lacks", async (t) => {
  for (const extra of ["", "timezone: Europe/Viena"]) {
    const { core, run } = await serveHead(t, extra);
    await run("add-node", "n1");
    const files = await overlayWithoutPrograms(core, core.directory.byName("n1") ?? assert.fail());
    assert.deepEqual(
      files.filter(({ path }) => /localtime|\/locale\b/.test(path)),
      [],
    );
  }
});

test("doctor recommends the key only if the head is not on UTC", () => {
  const file = "head.yaml";
  const counts = [
    timeZoneChecks({ file }, -60),
    timeZoneChecks({ file }, 0),
    timeZoneChecks({ file, timezone: "UTC" }, -60),
  ];
  assert.deepEqual(
    counts.map(({ length }) => length),
    [1, 0, 0],
  );
});

test("with live updates, a change of the zone is no reason to reboot a running node", () => {
  const booting = { node: "n2", up: false, because: ["settings.timezone"] };
  const { reboots } = withLiveUpdates({ reboots: [{ ...booting, node: "n1", up: true }, booting] });
  assert.deepEqual(reboots, [booting]);
});
