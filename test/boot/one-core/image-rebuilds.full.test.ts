import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, realpathSync, rmSync, statSync, truncateSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { execa } from "execa";
import { referenceOf } from "../../../server/state/model/image.ts";
import { writeFiles } from "../../support/images/apt-repository.ts";
import { command, imageStore } from "../../support/lab/boot-lab.ts";
import { openSmallImage, service } from "../../support/images/small-image.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const directory = mkdtempSync(join(tmpdir(), "provision-rebuilds-"));
const small = await openSmallImage(directory);
const { must, run, find, read, list, define, library, publish } = small;
after(() => {
  small.close();
  rmSync(directory, { recursive: true });
});
const slow = timeLimit(900);
const inside = async (reference: string, ...words: string[]) =>
  (await execa("chroot", [find(reference).root, ...words])).stdout;

await small.installInTree([await publish({ name: "tool", version: "2", files: { "usr/bin/tool": "2" } })]);
await publish({ name: "tool", version: "1", files: { "usr/bin/tool": "1" } });
for (const name of ["cache", "database", "munge"]) await publish(service(name));
await must(`import-image small ${small.tree}`);

test("a definition's Node.js, library, account, mirror and older package work", slow, async () => {
  const library = join(directory, "libsite.so.1");
  await execa("gcc", ["-shared", "-xc", "-", "-Wl,-soname,libsite.so.1", "-o", library], { input: "int f;" });
  writeFiles(directory, {
    hosts: "127.0.0.1 localhost packages.site.test",
    "resolv.conf": "nameserver 127.0.0.1\n",
  });
  const build = define("site", {
    "image.yaml": "from: small\npackages: [tool=1]\n",
    "rootfs/etc/apt/sources.list": `deb [trusted=yes] http://packages.site.test:${small.port} ./\n`,
    "rootfs/usr/local/lib/libsite.so.1": readFileSync(library),
    "rootfs/etc/sysusers.d/site.conf": "u licence -\n",
    node: "#!/bin/sh\necho v20\n",
    "customize.sh": "#!/bin/sh -e\nid licence\ncp node /usr/local/bin\necho '10.0.0.1 mine' >>/etc/hosts\n",
  });
  const bind = 'for name in hosts resolv.conf; do mount --bind "$0/$name" "/etc/$name"; done; exec "$@"';
  const { exitCode, stderr } = await run(build, "", ["unshare", "--mount", "sh", "-ec", bind, directory]);
  assert.equal(exitCode, 0, stderr);
  assert.equal(await read("site", "usr/bin/tool"), "1");
  assert.match(await read("site", "etc/ld.so.cache"), /libsite/);
  assert.equal(await read("site", "etc/hosts"), `${await read("small", "etc/hosts")}\n10.0.0.1 mine`);
  const [, runtime] = /^ExecStart=(\S+)/m.exec(
    await read("site", "etc/systemd/system/provision-agent.service"),
  );
  assert.match(await inside("site", runtime, "--version"), /^true /);
  assert.equal(await inside("site", "/usr/local/bin/node"), "v20");
});

test("node is the distribution's if there is one, and otherwise the agent's", slow, async () => {
  assert.match(await inside("small", "/usr/local/bin/node", "--version"), /^true /);
  await must(define("debian", { "rootfs/usr/bin/node": "#!/bin/sh\necho v20\n" }));
  assert.equal(await inside("debian", "/usr/local/bin/node"), "v20");
});

test("a shell keeps its edits, names what is undone, and leaves no history", slow, async () => {
  const original = find("small");
  const script = `usermod -p '$6$invented' root; echo ARRAY >>/etc/mdadm/mdadm.conf; mkdir /var/log/journal; echo more >>/opt/notes
    rm /etc/resolv.conf; echo 'search site' >/etc/resolv.conf; echo text >/var/log/mine; echo id >/etc/machine-id
    bash -i -c 'set -o history; history -s export TOKEN=invented; history -w'; echo typed >/root/.python_history`;
  const { stderr } = await must("shell-image small --yes --tag edited", script);
  assert.match(stderr, /each node writes itself: \/var\/log\/mine, \/etc\/machine-id$/m);
  assert.doesNotMatch(await list("small:edited", "root"), /history/);
  const again = await must(
    "shell-image small:edited --yes --tag edited",
    "echo nameserver >/etc/resolv.conf",
  );
  assert.match(again.stderr, /does not keep the edit of \/etc\/resolv\.conf/);
  assert.match(await read("small:edited", "etc/shadow"), /^root:\$6\$invented:/m);
  assert.match(await read("small:edited", "etc/mdadm/mdadm.conf"), /^ARRAY$/m);
  assert.match(await list("small:edited", "var/log"), /journal/);
  assert.equal(await read("small:edited", "etc/resolv.conf"), "search site");
  assert.equal(readFileSync(join(original.root, "opt/notes"), "utf8"), "first\n");
  await must("shell-image small:edited --yes --tag edited", "touch -d 2020-06-15 /opt/notes");
  assert.match(await list("small:edited", "opt/notes"), / 2020-06-1\d .*notes$/);
  await library.remove("small:edited", false);
});

const realKernel = readFileSync(realpathSync(join(imageStore, "debian-13/current/vmlinuz"))).subarray(
  0,
  65_536,
);
for (const [what, script, cause] of [
  [
    "another kernel than its modules",
    "cp vmlinuz /boot",
    /this is the kernel \d\S+, but the modules are for 6\.1\.1/,
  ],
  ["no driver for the root", "sed -i /nfsv4/d /lib/modules/*/modules.builtin", /no module nfsv4/],
  ["no NIC driver", "rm -r /lib/modules/*/kernel/drivers", /all NIC drivers of the kernel have been removed/],
  ["a broken runtime", "cp broken /usr/lib/provision/node", /agent does not start on .*\n +SyntaxError/],
] as const) {
  test(`a version with ${what} is refused`, slow, async () => {
    const files = { vmlinuz: realKernel, broken: "#!/bin/sh\necho SyntaxError; exit 1\n" };
    const { exitCode, stderr } = await run(
      define("broken", { ...files, "customize.sh": `#!/bin/sh\n${script}\n` }),
    );
    assert.notEqual(exitCode, 0);
    assert.match(stderr, cause);
    assert.equal(small.catalog.find("broken"), undefined);
  });
}

test("accounts keep their IDs, also those of a script, unless it chooses them", slow, async () => {
  const build = (packages: string, script = "") =>
    must(
      define("ids", {
        "image.yaml": `from: small\npackages: [${packages}]\n`,
        "customize.sh": `#!/bin/sh -e\nuseradd --system licence\nstat -c %u /run/database >/etc/seen\n${script}\n`,
      }),
    );
  const idsOf = async (name: string) =>
    new RegExp(`^${name}:x:(\\d+):(\\d+)`, "m").exec(await read("ids", "etc/passwd")).slice(1);
  await build("database");
  const [[uid, gid], licence] = [await idsOf("database"), await idsOf("licence")];
  assert.match((await build("cache, munge, database")).stderr, /renumbered, to keep the IDs .*database/);
  assert.deepEqual([await idsOf("database"), await idsOf("licence")], [[uid, gid], licence]);
  assert.equal(await read("ids", "etc/seen"), uid);
  assert.doesNotMatch(await list("ids", ""), /carried/);
  assert.match(await list("ids", "var/lib/database"), new RegExp(` ${uid}/${gid} .*/database$`));
  assert.match(await list("ids", "usr/bin/database"), new RegExp(`^-rwxr-sr-x 0/${gid} `, "m"));
  const former = referenceOf(find("ids"));
  assert.match(
    (await build("database", "usermod --uid 500 database")).stderr,
    /other IDs now.*database \(UID \d+ -> 500\)/,
  );
  const { stdout } = await execa(command, ["diff-images", former, "ids", "--image-store", small.store]);
  assert.match(stdout, new RegExp(`^UID of database: ${uid} -> 500$`, "m"));
});

const uidIn = async (image: string, name: string): Promise<number> =>
  Number(new RegExp(`^${name}:x:(\\d+)`, "m").exec(await read(image, "etc/passwd"))?.[1]);

test("a further useradd in a script does not get the data of a later one", slow, async () => {
  const build = (first: string) =>
    must(
      define("people", {
        "customize.sh": `#!/bin/sh -e\n${first}\nuseradd -U app\ninstall -d -o app -g app /opt/data\n`,
      }),
    );
  await build("");
  await build("useradd -U mon");
  assert.match(await read("people", "etc/passwd"), /^mon:x:1002:1002:.*\napp:x:1000:1000:/m);
  assert.match(await list("people", "opt/data"), / 1000\/1000 .*\/opt\/data$/m);
});

test("a script whose accounts exchange their IDs moves no tag", slow, async () => {
  const script = (...names: string[]) =>
    define("sorted", {
      "customize.sh": `#!/bin/sh -e\n${names.map((name) => `useradd --system ${name}\n`).join("")}`,
    });
  await must(script("web", "database"));
  const uid = await uidIn("sorted", "web");
  const { exitCode, stderr } = await run(script("database", "web"));
  assert.match(stderr, /web \(UID \d+ -> \d+\).* no tag has moved[^]*promote-image sorted@/);
  assert.deepEqual([exitCode, await uidIn("sorted", "web")], [1, uid]);
});

test("a derived image follows the IDs that its base or a variable has changed", slow, async () => {
  const base = (script: string) =>
    must(
      define("lower", {
        "image.yaml": "from: small\npackages: [munge]\n",
        "customize.sh": `#!/bin/sh -e\n${script}\n`,
      }),
    );
  const derived = (script: string) =>
    must(
      define("upper", {
        "image.yaml": "from: lower\npackages: [cache]\n",
        "customize.sh": `#!/bin/sh -e\n${script}\n`,
      }),
    );
  await base("");
  await derived("");
  const cache = await uidIn("upper", "cache");
  // The base's new account gets the ID that cache has in the derived image.
  await base("useradd --system licence; usermod --uid 450 munge");
  await derived("id=451; useradd --uid $id web");
  assert.equal(await uidIn("lower", "licence"), cache);
  assert.deepEqual(await Promise.all(["munge", "cache", "web"].map((name) => uidIn("upper", name))), [
    450,
    cache,
    451,
  ]);
});

test(
  "a removed account and the libraries of a file server stay as they are, or are named",
  slow,
  async () => {
    const apps = join(small.tree, "apps/lib");
    writeFiles(small.tree, {
      "etc/ld.so.conf.d/apps.conf": "/apps/lib\n",
      "usr/lib/sysusers.d/basic.conf": "u games 5:60\n",
      "apps/lib/libsite.so.1": readFileSync(join(directory, "libsite.so.1")),
    });
    await execa("chroot", [small.tree, "ldconfig"]);
    rmSync(apps, { recursive: true });
    await must(`import-image kept ${small.tree}`);
    rmSync(join(small.tree, "etc/ld.so.cache"));
    await must("shell-image kept --yes", "userdel games");
    const files = {
      "image.yaml": "from: kept\n",
      "customize.sh": "#!/bin/sh\ntrue\n",
      "rootfs/etc/sysusers.d/site.conf": "u web -\n",
    };
    await must(define("later", files));
    assert.deepEqual((await read("later", "etc/passwd")).match(/^(?:games|web)\b/gm), ["web"]);
    assert.match(await read("later", "etc/ld.so.cache"), /\/apps\/lib\/libsite/);
    const script = "cp /usr/lib/*/libz.so.1 /usr/lib; echo 'g staff2 -' >/etc/sysusers.d/more.conf";
    const { stderr } = await must("shell-image later --yes", script);
    assert.match(stderr, /ld\.so\.cache no longer lists .*: \/apps\/lib$/m);
    assert.match(stderr, /systemd-sysusers has added: the group staff2$/m);
  },
);

test("versions share equal files, and a damaged root file is not taken over", slow, async () => {
  const inode = (reference: string, place: string) => statSync(join(find(reference).root, place)).ino;
  await must("build-image shares --from small --package cache");
  const first = referenceOf(find("shares"));
  assert.equal(inode("shares", "usr/bin/bash"), inode("small", "usr/bin/bash"));
  assert.equal(inode("shares", "../initrd.img"), inode("small", "../initrd.img"));
  assert.notEqual(inode("shares", "etc/login.defs"), inode("small", "etc/login.defs"));
  await must("build-image shares --force");
  assert.equal(inode("shares", "../rootfs.squashfs"), inode(first, "../rootfs.squashfs"));
  assert.ok((await library.remove(first, true)).freedBytes < 1e6);
  truncateSync(find(first).squashfs, 4096);
  await must("build-image shares --force");
  assert.equal(await read("shares", "usr/bin/cache"), "1");
});

test("a withdrawn canary stays withdrawn, and the import outlives a collection", slow, async () => {
  await must(`import-image own ${small.tree}`);
  await must("build-image own --package cache");
  const good = find("own").version;
  await must("build-image own --force --tag canary");
  library.promote("own", "canary", false);
  await must("build-image own");
  assert.equal(find("own").version, good);
  await must("build-image own --package munge");
  await library.collect("own", 0, false);
  await must("build-image own --package database");
  assert.match(
    readFileSync(join(small.store, "own/build.log"), "utf8"),
    /munge is already the newest version/,
  );
});

// These tests come last, because every later update would get their kernel.
test(
  "a driver that a new kernel lacks is named, and that version does not become current",
  slow,
  async () => {
    const build = define("vendor", {
      "rootfs/usr/lib/modules/6.1.1/kernel/drivers/acme.ko.xz": small.driver,
    });
    await must(build);
    const before = [find("small").version, find("vendor").version];
    const packages = await small.publishKernel("6.1.2");
    const { exitCode, stderr } = await run(`${build} --update`);
    assert.equal(exitCode, 1);
    assert.match(
      stderr,
      /lacks these drivers for its kernel 6\.1\.2: acme; .*\n.*DKMS.*promote-image vendor@\S+ --force/,
    );
    assert.deepEqual([find("small").version, find("vendor").version], before);
    assert.match((await must(`${build} --update --tag canary`)).stdout, /^lost driver: acme$/m);
    assert.match(await list("vendor:canary", "usr/lib/modules/6.1.2"), /crc8/);

    await small.installInTree(packages);
    writeFiles(small.tree, { "usr/lib/modules/6.1.1/updates/acme.ko.xz": small.driver });
    const imported = await must(`import-image machine ${small.tree}`);
    assert.equal(find("machine").kernelVersion, "6.1.2");
    assert.match(imported.stderr, /left out the older kernels.*6\.1\.1[^]*lacks these drivers .*: acme;/);
    assert.doesNotMatch(await list("machine", "usr/lib/modules/6.1.1"), /crc8/);

    // The omitted kernel's package gets an update, which must not replace the newer kernel.
    await small.publishKernel("6.1.1", "6.1.1+fix");
    await must("build-image machine --update");
    assert.equal(find("machine").kernelVersion, "6.1.2");
  },
);
