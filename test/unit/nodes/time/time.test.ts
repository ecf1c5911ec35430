import assert from "node:assert/strict";
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { timeFiles } from "../../../../server/nodes/overlay/files/time.ts";
import { chronydImage } from "../../../../server/nodes/time/chronyd.ts";
import { nodeClockChecks } from "../../../../server/nodes/time/doctor.ts";
import { parseConfig } from "../../../../server/state/config/load.ts";
import { hostArchitecture } from "../../../../server/state/model/image-architecture.ts";

test("chronyd comes from the newest current image that has it and that the head can run", () => {
  using store = mkdtempDisposableSync(join(tmpdir(), "provision-test-"));
  const image = (name, builtAtMs, { has = true, ...change } = {}) => {
    const root = join(store.path, name);
    mkdirSync(join(root, "usr/sbin"), { recursive: true });
    if (has) writeFileSync(join(root, "usr/sbin/chronyd"), "");
    return { name, root, builtAtMs, current: true, architecture: hostArchitecture, ...change };
  };
  const unusable = [image("busybox", 9, { has: false }), image("foreign", 8, { architecture: "other" })];
  const trial = image("trial", 7, { current: false });
  assert.equal(chronydImage(unusable), undefined);
  assert.equal(chronydImage([...unusable, trial])?.name, "trial");
  assert.equal(chronydImage([...unusable, trial, image("old", 1), image("new", 2)])?.name, "new");
});

function warnings(extra, images = []) {
  const text = `interface: eth1\naddress: 10.9.0.1\nsubnet: 10.9.0.0/24\n${extra}`;
  const config = parseConfig(text, "/etc/provision/provision.yaml");
  return nodeClockChecks({ config, images })
    .map(({ message }) => message)
    .join("\n");
}

test("doctor recommends the NTP server unless nodes have another", () => {
  const pool = "pool: 10.9.0.200-10.9.0.250\n";
  assert.match(warnings(pool), /gives nodes no NTP server/);
  assert.equal(warnings(`${pool}options: { ntp-servers: 10.9.0.7 }`), "");
  assert.equal(warnings("dhcp: { mode: proxy }"), "");
  assert.equal(warnings(`${pool}networkServices: { ntp: true }`), "");
});

test("doctor names the current images that follow the head only slowly", () => {
  const images = [
    { name: "old", current: true, system: { timeService: "timesyncd" } },
    { name: "rebuilt", current: false, system: { timeService: "timesyncd" } },
    { name: "rebuilt", current: true, system: { timeService: "chrony" } },
  ];
  const config = "pool: 10.9.0.200-10.9.0.250\nnetworkServices: { ntp: true }";
  assert.match(warnings(config, images), /^nodes that boot old use systemd-timesyncd/);
});

const filesOf = (source, timeService = "chrony") =>
  timeFiles(source, { timeService, networkRenderer: "networkd" })
    .map(({ path, content }) => `${path}\n${Buffer.from(content).toString()}`)
    .join("");

test("a node follows only the head, and its boot waits for that for a limited time", () => {
  const text = filesOf({ servers: ["10.9.0.1"], isHead: true });
  assert.match(text, /^server 10\.9\.0\.1 .* prefer trust require\nmakestep \S+ -1$/m);
  assert.match(text, /^ExecStart=.*timeout \d+ chronyc -n waitsync/m);
  assert.doesNotMatch(text, /^Requi/m);
});

test("a node neither polls other servers often nor waits for them", () => {
  const site = { servers: ["10.9.0.7"], isHead: false };
  assert.equal(filesOf(site), "/etc/chrony/provision.d/head.conf\nserver 10.9.0.7 iburst\n");
  assert.doesNotMatch(filesOf(site, "timesyncd"), /Poll/);
  assert.match(filesOf({ ...site, isHead: true }, "timesyncd"), /^PollIntervalMaxSec=32$/m);
});

test("without servers from the head, chrony gets those of the DHCP lease", () => {
  assert.match(filesOf(undefined), /netif\/state.*chronyc add server/);
  assert.equal(filesOf(undefined, "timesyncd"), "");
});
