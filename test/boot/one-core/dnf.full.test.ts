import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, globSync, mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { after, before, test } from "node:test";
import express from "express";
import { readDerivedDefinition } from "../../../server/nodes/image/edit/derived-definition.ts";
import { editTree } from "../../../server/nodes/image/edit/edit-tree.ts";
import { Tree } from "../../../server/nodes/image/foreign-tree.ts";
import { kernelsOf } from "../../../server/nodes/image/initrd/kernel.ts";
import { packagesOf } from "../../../server/nodes/image/packages.ts";
import { manifestOf } from "../../../server/nodes/image/versions.ts";
import { copyRoot } from "../../../server/nodes/image/workspace.ts";
import { silentLog } from "../../../server/base/lib/log.ts";
import type { ImageVersion } from "../../../server/state/model/image.ts";
import { architectureNames, hostArchitecture } from "../../../server/state/model/image-architecture.ts";
import { writeFiles } from "../../support/images/apt-repository.ts";
import { dkmsModule } from "../../support/images/dkms-module.ts";
import { privateStore } from "../../support/images/private-store.ts";
import {
  buildRpm,
  createRpmSigner,
  rpmRepository,
  type TestRpm,
} from "../../support/images/rpm-repository.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

// The base image `el` stands in for Enterprise Linux. It is debian-13 with Debian's dnf and rpm and the os-release of an EL 9.

const images = await privateStore("debian-13");
const served = join(images.files, "served");
const definition = join(images.files, "site");
const distribution = await createRpmSigner();
const vendor = await createRpmSigner();
const server = express().use(express.static(served)).listen(0, "127.0.0.1");
await once(server, "listening");
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
const slow = timeLimit(900);
let base: ImageVersion;

const tool = (name: string, ...tags: string[]): TestRpm => ({
  name,
  tags,
  files: { [`usr/bin/${name}`]: `#!/bin/sh\necho ${name}\n` },
});
const repoSection = (id: string, enabled: number): string =>
  `[${id}]\nname=${id}\nbaseurl=${url}/${id}\nenabled=${enabled}\ngpgcheck=1\ngpgkey=file:///etc/pki/rpm-gpg/el\n`;
const driver = (name: string, answer?: string, replaced: Record<string, string> = {}): TestRpm => ({
  name: `${name}-dkms`,
  files: {
    ...dkmsModule(name, answer),
    ...Object.fromEntries(
      Object.entries(replaced).map(([file, text]) => [`usr/src/${name}-1.0/${file}`, text]),
    ),
  },
  post: `dkms add ${name}/1.0`,
});

/** Returns packages that depend on each other as those of EL's kernel do. */
function kernel(version: string, variant = ""): TestRpm[] {
  const name = variant === "" ? "kernel" : `kernel-${variant}`;
  const directory = `lib/modules/${version}-1.el9.noarch${variant && `+${variant}`}`;
  return [
    {
      name: `${name}-core`,
      version,
      tags: ["Provides: installonlypkg(kernel)"],
      directories: [directory, `${directory}/kernel`],
      files: { [`${directory}/vmlinuz`]: "", [`${directory}/kernel/nfs.ko`]: "" },
      post: 'echo "$KERNEL_INSTALL_BYPASS" >/etc/bypass',
    },
    {
      name: `${name}-modules`,
      version,
      tags: ["Provides: installonlypkg(kernel-module)", `Requires: ${name}-core = ${version}`],
      files: { [`${directory}/kernel/ice.ko`]: "" },
    },
  ];
}

before(async () => {
  const standIn = join(images.files, "el");
  // Scriptlets require /bin/sh, which no package in this rpm database would provide.
  await buildRpm(standIn, { name: "bash", tags: ["Provides: /bin/sh"], files: {} });
  writeFiles(standIn, {
    "image.yaml": "from: debian-13\npackages: [dnf, rpm, dkms]\n",
    "rootfs/etc/os-release": 'ID="standin"\nID_LIKE="rhel centos fedora"\nVERSION_ID="9.6"\n',
    "rootfs/etc/rpm/macros": "%_dbpath /var/lib/rpm\n",
    "rootfs/etc/dnf/vars/releasever": "9\n",
    "rootfs/etc/pki/rpm-gpg/el": await distribution.publicKey("armored"),
    "rootfs/etc/yum.repos.d/el.repo": [
      repoSection("baseos", 1),
      repoSection("crb", 0),
      repoSection("devel", 0),
    ].join(""),
    // The kernel-devel package of this test puts Debian's headers back.
    "customize.sh": `#!/bin/sh -e
apt-get install --yes --no-install-recommends "linux-headers-$KERNEL_VERSION"
mv "/lib/modules/$KERNEL_VERSION/build" /etc/headers-link
rpm --install bash-1.0.rpm
`,
  });
  ({ version: base } = await images.create(["build-image", "el", "--definition", standIn]));
  const headers = (version: string, kernelVersion: string): TestRpm => ({
    name: "kernel-devel",
    version,
    tags: [`Provides: kernel-devel-uname-r = ${kernelVersion}`],
    files: {},
    post: `cp -P /etc/headers-link /lib/modules/${kernelVersion}/build`,
  });
  const epel = { name: "epel-release", files: { "etc/yum.repos.d/epel.repo": repoSection("epel", 1) } };
  const baseos = [
    headers("1", base.kernelVersion),
    headers("2", "99.0-1"),
    ...kernel("5.1"),
    ...kernel("5.2"),
    ...kernel("5.2", "64k"),
  ];
  await rpmRepository(
    join(served, "baseos"),
    [...baseos, epel, tool("optional"), tool("in-shell")],
    distribution,
  );
  await rpmRepository(join(served, "crb"), [tool("from-crb")], distribution);
  await rpmRepository(join(served, "epel"), [tool("from-epel", "Requires: from-crb")], distribution);
  await rpmRepository(
    join(served, "vendor/9", architectureNames[hostArchitecture].machine),
    [
      driver("greeter"),
      driver("a_dependent", undefined, {
        Makefile:
          "obj-m := a_dependent.o\n$(if $(wildcard /lib/modules/*/*/greeter.ko* /lib/modules/*/*/*/greeter.ko*),,$(error greeter is missing))\n",
      }),
      driver("excluded", undefined, {
        "dkms.conf":
          'PACKAGE_NAME=excluded\nPACKAGE_VERSION=1.0\nBUILT_MODULE_NAME[0]=excluded\nDEST_MODULE_LOCATION[0]=/updates\nBUILD_EXCLUSIVE_KERNEL="^2[.]6"\n',
      }),
      driver("broken", "no_such_symbol"),
      tool("pinned"),
      { ...tool("pinned"), version: "2.0" },
    ],
    vendor,
  );
  await rpmRepository(
    join(definition, "repo"),
    [tool("Signed_Tool", "Epoch: 3", "Recommends: optional")],
    vendor,
  );
  await rpmRepository(join(definition, "unsigned"), [tool("Signed_Tool")]);
  await buildRpm(definition, tool("from-file"));
  writeFiles(definition, {
    "vendor.asc": await vendor.publicKey("armored"),
    "vendor.gpg": await vendor.publicKey("binary"),
    "other.asc": await distribution.publicKey("armored"),
  });
}, slow);

after(async () => {
  server.close();
  await distribution.remove();
  await vendor.remove();
  images.remove();
});

function define(lines: string): string[] {
  writeFiles(definition, { "image.yaml": `from: el\n${lines}\n` });
  return ["build-image", "site", "--definition", definition];
}

const vendorRepository = `{ url: "${url}/vendor/$releasever/$basearch", key: vendor.asc }`;
const has = ({ root }: { root: string }, file: string): boolean => existsSync(join(root, file));

for (const [what, lines, expected] of [
  [
    "a package that is signed by another key",
    "packages: [Signed_Tool]\nrepositories: [{ url: ./repo, key: other.asc }]",
    /check the repository's key/,
  ],
  [
    "an unsigned package",
    "packages: [Signed_Tool]\nrepositories: [{ url: ./unsigned, key: vendor.asc }]",
    /is not signed[^]*check the repository's key/,
  ],
  [
    "a repository that does not exist",
    `repositories: [{ url: "${url}/absent" }]`,
    /check the repository's url/,
  ],
  ["a package of a disabled repository", "packages: [from-crb]", /from-crb[^]*check the package's name/],
  ["an unknown component", "components: [contrib]", /no repository contrib; it has: baseos crb devel/],
] as const) {
  test(`${what} is refused`, slow, async () => {
    const { exitCode, stderr } = await images.run(define(lines));
    assert.equal(exitCode, 1, stderr);
    assert.match(stderr, expected);
    assert.deepEqual(readdirSync(join(images.store, "site")), ["build.log"]);
  });
}

test("a DKMS module that does not compile is named, and its log is kept", slow, async () => {
  const { exitCode, stderr } = await images.run(
    define(`packages: [broken-dkms]\nrepositories: [${vendorRepository}]`),
  );
  assert.equal(exitCode, 1, stderr);
  assert.ok(stderr.includes(`DKMS failed to build broken/1.0 for the kernel ${base.kernelVersion}`), stderr);
  assert.match(
    readFileSync(join(images.store, "site/dkms-broken-1.0.log"), "utf8"),
    /error: .no_such_symbol/,
  );
});

test("dnf installs signed packages and a DKMS module, and the manifest lists them", slow, async () => {
  const { version } = await images.create(
    define(`components: [crb]
packages: [Signed_Tool, from-crb, pinned-1.0, greeter-dkms, a_dependent-dkms, excluded-dkms, ./from-file-1.0.rpm]
repositories: [{ url: ./repo, key: vendor.gpg }, ${vendorRepository}]`),
  );
  assert.deepEqual(manifestOf(version)?.packages, {
    Signed_Tool: "3:1.0-1.el9",
    "a_dependent-dkms": "1.0-1.el9",
    bash: "1.0-1.el9",
    "excluded-dkms": "1.0-1.el9",
    "from-crb": "1.0-1.el9",
    "from-file": "1.0-1.el9",
    "greeter-dkms": "1.0-1.el9",
    "kernel-devel": "1-1.el9",
    pinned: "1.0-1.el9",
  });
  assert.ok(has(version, "usr/bin/Signed_Tool"));
  const modules = join(version.root, "usr/lib/modules", version.kernelVersion);
  assert.match(readFileSync(join(modules, "modules.dep"), "utf8"), /greeter\.ko/);
  assert.match(readFileSync(join(modules, "modules.dep"), "utf8"), /a_dependent\.ko/);
  assert.deepEqual(readdirSync(join(version.root, "etc/yum.repos.d")), [
    "el.repo",
    "provision-image-site-2.repo",
  ]);
  assert.deepEqual(globSync(["var/cache/dnf/*", "var/lib/dkms/mok.key"], { cwd: version.root }), []);
  assert.ok(!existsSync(join(images.store, "site/dkms-broken-1.0.log")));
});

test("--package takes packages from EPEL, and dnf works in shell-image", slow, async () => {
  await images.create(["build-image", "work", "--from", "el", "--package", "from-epel,epel-release"]);
  const { version } = await images.create(["shell-image", "work", "--yes"], "dnf install -y in-shell\n");
  assert.deepEqual(Object.keys(manifestOf(version)?.packages ?? {}), [
    "bash",
    "epel-release",
    "from-crb",
    "from-epel",
    "in-shell",
  ]);
  assert.deepEqual(globSync("var/cache/dnf/*", { cwd: version.root }), []);
});

// These kernels are empty files, so the test stops before the tree becomes a version.
test(
  "a kernel of another variant replaces the old one, and gets its module packages and the vendors' modules",
  slow,
  async () => {
    const workspace = join(images.files, "workspace");
    const root = join(workspace, "rootfs");
    const options = {
      store: images.store,
      environment: process.env,
      signal: new AbortController().signal,
      onProgress: () => undefined,
      log: silentLog,
    };
    mkdirSync(workspace);
    mkdirSync(join(images.store, "site"), { recursive: true });
    await copyRoot(base, root, options.signal);
    rmSync(join(root, "usr/lib/modules", base.kernelVersion), { recursive: true });
    const tree = new Tree(root);
    const vendorModule = "/lib/modules/5.1-1.el9.noarch/extra/vendor.ko";
    for (const name of ["kernel-modules-5.1", "kernel-64k-core-5.2"]) {
      define(`packages: [${name}]`);
      const edit = {
        name: "site",
        baseName: "el",
        definition: readDerivedDefinition(definition, "site", hostArchitecture),
      };
      await editTree(workspace, { ...edit, mode: "install" }, options);
      // weak-modules(8) makes such a link when a kernel is installed.
      if (name.endsWith("5.1")) tree.write(vendorModule, "");
      tree.link("/lib/modules/5.2-1.el9.noarch+64k/weak-updates/vendor.ko", vendorModule);
    }
    assert.deepEqual(
      kernelsOf(tree).map(({ version }) => version),
      ["5.2-1.el9.noarch+64k"],
    );
    assert.deepEqual(tree.filesBelow("/lib/modules/5.1-1.el9.noarch"), [vendorModule]);
    assert.deepEqual(await packagesOf(root, options), {
      bash: "1.0-1.el9",
      "kernel-64k-core": "5.2-1.el9",
      "kernel-64k-modules": "5.2-1.el9",
    });
    assert.equal(readFileSync(join(root, "etc/bypass"), "utf8"), "1\n");
  },
);
