import assert from "node:assert/strict";
import { test } from "node:test";
import { checkSettings } from "../../../../../server/state/inventory/validate/settings.ts";
import type { Ipv4 } from "../../../../../server/base/lib/ipv4.ts";
import type { HeadExport } from "../../../../../server/state/model/mounts.ts";
import type { EffectiveSettings } from "../../../../../server/state/model/settings/settings.ts";
import { fstabEntries } from "../../../../../server/nodes/overlay/files/mounts.ts";

const exports: HeadExport[] = [
  { path: "/home", access: "rw", rootSquash: true, required: true, mountPoint: "/home" },
  { path: "/srv/opt", access: "ro", rootSquash: true, required: false, mountPoint: "/opt" },
  { path: "/srv/data", access: "rw", rootSquash: true, required: true, mountPoint: undefined },
];
const address = "10.0.1.1" as Ipv4;
const head = { address, exports, options: "rw,nosuid,nodev,acdirmin=1,acdirmax=1,vers=4.1,port=2050" };
const site = { address, networks: [], exports, sharedDirectory: "/srv/shared" };
const fstab = (settings: EffectiveSettings): string[] =>
  fstabEntries(settings, head).map(
    ({ source, target, type, options }) => `${source} ${target} ${type} ${options}`,
  );
const lineOf = (settings: EffectiveSettings, target: string): string =>
  fstab(settings).find((line) => line.includes(` ${target} `)) ?? "";

test("every node mounts the exports that have a mount point", () => {
  const options =
    "nosuid,nodev,acdirmin=1,acdirmax=1,vers=4.1,port=2050,hard,retry=0,_netdev,x-systemd.mount-timeout=300,nofail";
  assert.deepEqual(fstab({}), [
    `10.0.1.1:/home /home nfs rw,${options},x-provision.required`,
    `10.0.1.1:/srv/opt /opt nfs ro,${options},x-provision.optional`,
  ]);
});

test("settings change, replace or leave out the mount of an export", () => {
  assert.match(
    lineOf({ mounts: { "/home": { options: ["ro", "suid"] } } }, "/home"),
    /^10.0.1.1:\/home .* ro,suid,nodev,/,
  );
  assert.match(lineOf({ mounts: { "/opt": { source: "files:/opt" } } }, "/opt"), /^files:\/opt .*required$/);
  assert.equal(lineOf({ mounts: { "/home": { enabled: false } } }, "/home"), "");
  assert.equal(lineOf({ filesystems: { "/home": { type: "ext4" } } }, "/home"), "");
  assert.match(
    lineOf({ mounts: { "/data": { source: "head:/srv/data/a" } } }, "/data"),
    /^10.0.1.1:\/srv\/data\/a .*port=2050/,
  );
});

test("other servers and types get suitable options, and spaces are escaped", () => {
  const mounts = {
    "/my data": { source: "files:/a b", options: ["actimeo=30", "soft"] },
    "/scratch": { type: "tmpfs", options: ["size=1G"] },
    "/work": { type: "lustre", source: "10.2.0.9@o2ib:/work", required: false },
  };
  assert.deepEqual(
    fstab({ mounts: { ...mounts, "/home": { enabled: false }, "/opt": { enabled: false } } }),
    [
      String.raw`files:/a\040b /my\040data nfs actimeo=30,soft,nosuid,nodev,retry=0,_netdev,x-systemd.mount-timeout=300,nofail,x-provision.required`,
      "tmpfs /scratch tmpfs size=1G,nofail,x-provision.required",
      "10.2.0.9@o2ib:/work /work lustre _netdev,x-systemd.mount-timeout=300,nofail,x-provision.optional",
    ],
  );
  assert.deepEqual(checkSettings({ mounts }, site), []);
});

const local = { disks: { a: { serial: "1" } } };
const onDisk = { type: "ext4", on: { disk: "a" } } as const;
const invalid: readonly [settings: EffectiveSettings, error: RegExp][] = [
  [{ mounts: { "/data": {} } }, /^mounts.\/data: has no source/],
  [{ mounts: { "/data": { source: "//files/data" } } }, /has no type/],
  [{ mounts: { "/data": { source: "files", type: "nfs" } } }, /source: expected HOST:\/PATH/],
  [{ mounts: { "/data": { source: "head:/home/../etc" } } }, /does not export/],
  [{ mounts: { "/etc/a": { source: "files:/a" } } }, /cannot be used as a mount point/],
  [
    { mounts: { "/a": { source: "//f/a", type: "cifs", options: ["password=x"] } } },
    /password would be visible/,
  ],
  [{ ...local, filesystems: { "/a": onDisk }, mounts: { "/a/b": { source: "f:/a" } } }, /overlaps the local/],
  [{ ...local, filesystems: { "/opt/a": onDisk } }, /^filesystems.\/opt\/a: overlaps \/opt/],
  [{ files: { "/home/ada/.profile": { content: "" } } }, /hidden by the file system mounted at \/home/],
];

for (const [settings, error] of invalid) {
  test(`${JSON.stringify(settings)} is rejected`, () => {
    const errors = checkSettings(settings, site).map(({ path, message }) => `${path.join(".")}: ${message}`);
    assert.equal(errors.length, 1, errors.join("\n"));
    assert.match(errors.join(), error);
  });
}

test("a stored option with an unclosed quote is left out, so that it hides no other option", () => {
  const mount = (...options: string[]): string =>
    lineOf({ mounts: { "/data": { source: "files:/data", options } } }, "/data");
  assert.match(mount("ro", 'context="abc'), / nfs ro,nosuid,/);
  assert.match(mount('context="a:c1', 'c2"'), / nfs context="a:c1,c2",nosuid,/);
});
