import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { once } from "node:events";
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
} from "node:fs";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { execa } from "execa";
import express from "express";
import { parseDefinition } from "../../server/nodes/image/definition.ts";
import { mirroredSource } from "../../server/nodes/image/edit/container-source.ts";
import { mirrorFailure } from "../../server/nodes/image/mirrors/mirror-failure.ts";
import {
  shareMirrors,
  withoutPasswords,
  writeHostMirrors,
} from "../../server/nodes/image/mirrors/mirror-files.ts";
import { runMmdebstrap } from "../../server/nodes/image/mmdebstrap.ts";
import { downloadNode } from "../../server/nodes/image/node-download.ts";
import { unpack } from "../../server/nodes/image/unpack.ts";
import { aptMirrorsScript, packageManagerScript, pinnedNode } from "../../server/paths.ts";
import { hostArchitecture as architecture } from "../../server/state/model/image-architecture.ts";
import type { Mirrors } from "../../server/state/model/mirrors.ts";
import { signedRepository, writeFiles } from "../support/images/apt-repository.ts";
import { rpmRepository } from "../support/images/rpm-repository.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

const signal = new AbortController().signal;
const environment = { PATH: process.env["PATH"] };
const password = "s3cret/&%";

/** Serves an application on the loopback interface, and returns its host and port. */
async function listen(t: TestContext, app: express.Express): Promise<string> {
  const server = app.listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Serves a directory to clients with the password. `login` is the URL with the credentials. */
async function serve(t: TestContext, directory: string): Promise<{ url: string; login: string }> {
  const app = express().use((request, response, next) => {
    if (request.headers.authorization === `Basic ${btoa(`site:${password}`)}`) next();
    else response.set("WWW-Authenticate", 'Basic realm="mirror"').sendStatus(401);
  });
  const host = await listen(t, app.use(express.static(directory)));
  return { url: `http://${host}`, login: `http://site:${encodeURIComponent(password)}@${host}` };
}

async function filesWith(directory: string, pattern: string): Promise<string> {
  return (await execa("grep", ["-rlE", pattern, directory], { reject: false })).stdout;
}

test("mmdebstrap uses a mirror with its own key and a password, which the image and the log do not contain", async (t) => {
  const place = temporaryDirectory(t);
  const archive = join(place, "my mirror/debian");
  const key = await signedRepository(
    archive,
    { name: "tool", files: { "usr/bin/tool": "tool" } },
    "armored",
    "trixie",
  );
  const { url, login } = await serve(t, join(place, "my mirror"));
  writeFiles(place, { key, credentials: `# mirrors\r\n${login}\r\n`, "customize.sh": "#!/bin/sh\n" });
  const root = join(place, "root");
  const lines: string[] = [];
  const build = (mirrors: Mirrors, name = "tool"): Promise<void> => {
    rmSync(root, { recursive: true, force: true });
    const yaml = `{ name: small, suite: trixie, components: [main], architectures: [${architecture}], sourceDateEpoch: 0, variant: extract, packages: [${name}], kernelOf: other }`;
    return runMmdebstrap({
      definition: parseDefinition(yaml, "image.yaml"),
      definitionDirectory: place,
      architecture,
      nodeBinary: pinnedNode,
      root,
      logFile: join(place, "build.log"),
      environment,
      mirrors: { keyring: join(place, "key"), ...mirrors },
      isolated: true,
      onLine: (line) => lines.push(line),
      signal,
    });
  };
  await build({ debian: `${url}/debian`, credentialsFile: join(place, "credentials") });
  assert.ok(existsSync(join(root, "usr/bin/tool")));
  assert.ok(
    lines.includes("W: the mirror has no suite trixie-security, so this build installs no security updates"),
  );
  assert.match(
    readFileSync(join(root, "etc/apt/sources.list"), "utf8"),
    /^deb .*deb\.debian\.org\/debian trixie main/,
  );
  assert.equal(await filesWith(root, `s3cret|127\\.0\\.0\\.1|provision-mirror|${place}`), "");
  assert.equal(existsSync(`${root}.mirrors`), false);

  await assert.rejects(build({ debian: `${url}/debian` }), { message: /^the mirror \S+ refused access:/ });
  await assert.rejects(build({ distribution: `${login}/debian` }, "other"), {
    message: new RegExp(`^the mirror ${url}/debian lacks the package other:`),
  });
  rmSync(join(archive, "tool.deb"));
  await assert.rejects(build({ distribution: archive }), {
    message: /^the mirror .*my mirror\/debian lacks the file tool\.deb:/,
  });
  appendFileSync(join(archive, `dists/trixie/main/binary-${architecture}/Packages`), "\n");
  await assert.rejects(build({ distribution: archive }), { message: /has a damaged copy of Packages:/ });
  assert.doesNotMatch(lines.join("\n"), /s3cret/);
});

test("sources in the deb822 format are replaced and restored, and other repositories stay", async (t) => {
  const place = temporaryDirectory(t);
  const sources = `# The archive.
Types: deb
URIs: http://deb.debian.org/debian/
Suites: trixie trixie-updates trixie-backports
Components: main contrib
Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg

Types: deb
URIs: https://vendor.example/debian
Suites: ./
`;
  writeFiles(place, {
    "root/etc/apt/sources.list.d/debian.sources": sources,
    "root/tmp/.keep": "",
    "debian/dists/trixie-updates/InRelease": "index",
  });
  const [files, list] = [join(place, "files"), join(place, "root/etc/apt/sources.list.d")];
  writeHostMirrors(files, { debian: join(place, "debian") });
  const run = (...words: string[]) =>
    execa("perl", [aptMirrorsScript, join(place, "root"), ...words], {
      env: { APT_CONFIG: join(files, "apt.conf") },
    });
  await run(files);
  await run(files);
  const shown = [
    "indextargets",
    "--no-release-info",
    "--format",
    "$(REPO_URI) $(RELEASE)",
    `-oDir::Etc=${join(list, "..")}`,
  ];
  assert.deepEqual(
    new Set((await execa("apt-get", shown)).stdout.split("\n")),
    new Set([
      "https://vendor.example/debian/ ./",
      `copy:${place}/debian/ trixie`,
      `copy:${place}/debian/ trixie-updates`,
    ]),
  );
  await run();
  assert.deepEqual(
    [readdirSync(list), readFileSync(join(list, "debian.sources"), "utf8")],
    [["debian.sources"], sources],
  );
});

test("apt needs only the package lists of a mirror, whichever address of the archive a tree has", async (t) => {
  const place = temporaryDirectory(t);
  const archive = join(place, "debian");
  const key = await signedRepository(archive, { name: "tool", files: {} }, "armored", "trixie", [
    "main/cnf/Commands",
    "main/source/Sources",
  ]);
  writeFiles(place, { key });
  const update = async (file: string, sources: string): Promise<string> => {
    const directory = temporaryDirectory(t);
    const [root, files] = [join(directory, "root"), join(directory, "files")];
    writeFiles(root, {
      [`etc/apt/sources.list.d/${file}`]: sources,
      // The packages command-not-found, appstream and apt-file add indexes in this way.
      "etc/apt/apt.conf.d/index": `Acquire::IndexTargets::deb::CNF {
        MetaKey "$(COMPONENT)/cnf/Commands"; ShortDescription "Commands"; Description "Commands"; };`,
      "var/lib/apt/lists/partial/.keep": "",
      "var/cache/apt/archives/partial/.keep": "",
      "tmp/.keep": "",
    });
    writeHostMirrors(files, { debian: archive, keyring: join(place, "key") });
    appendFileSync(join(files, "apt.conf"), `Dir "${root}";\n`);
    const script = `perl "$@" 2>&1; apt-get update -qq --error-on=any; apt-get indextargets --format '$(IDENTIFIER)'`;
    const words = ["--net", "sh", "-ec", script, "sh", aptMirrorsScript, root, files];
    return (await execa("unshare", words, { env: { APT_CONFIG: join(files, "apt.conf") } })).stdout;
  };
  const line = "http://deb.debian.org/debian trixie main\n";
  const stanza = (uri: string): string =>
    `Types: deb deb-src\nURIs: ${uri}\nSuites: trixie\nComponents: main\n`;
  assert.equal(await update("a.list", `deb ${line}deb-src ${line}`), "Packages");
  for (const uri of ["mirror+file:///etc/apt/mirrors/debian.list", "http://cdn-aws.deb.debian.org/debian"])
    assert.equal(await update("a.sources", stanza(uri)), "Packages");
  writeFiles(archive, { "dists/trixie/main/source/Sources": "\n" });
  assert.match(await update("a.list", `deb ${line}deb-src ${line}`), /^Sources$/m);
  assert.match(await update("a.sources", stanza("http://deb.debian.org/debian")), /^Sources$/m);
  assert.match(
    await update("a.list", `deb [trusted=yes] copy:${archive}/dists/trixie/main/binary-${architecture} ./\n`),
    /^W: the mirror is not used/,
  );
});

test("dnf reads Rocky Linux and EPEL from their mirrors, and the repository files are restored", async (t) => {
  const place = temporaryDirectory(t);
  await rpmRepository(join(place, "served/rocky/9/BaseOS"), [{ name: "from-baseos", files: {} }]);
  await rpmRepository(join(place, "served/e&p/9/Everything"), [{ name: "from-epel", files: {} }]);
  const { url, login } = await serve(t, join(place, "served"));
  const repositories = `[baseos]
mirrorlist=https://mirrors.rockylinux.org/mirrorlist?arch=$basearch&repo=BaseOS-$releasever
#baseurl=http://dl.rockylinux.org/$contentdir/$releasever/BaseOS/
enabled=1

[epel]
# baseurl=https://download.example/pub/epel/$releasever/Everything/
metalink=https://mirrors.fedoraproject.org/metalink?repo=epel-$releasever&arch=$basearch
`;
  // The mirror has no place for this repository, so it needs its mirror list.
  const group = `[sig]
mirrorlist=https://mirrors.rockylinux.org/mirrorlist?repo=sig-hpc-$releasever
#baseurl=http://dl.rockylinux.org/$sigcontentdir/$releasever/hpc/
enabled=0
`;
  writeFiles(place, {
    "root/etc/yum.repos.d/sig.repo": group,
    "root/etc/os-release": 'ID="rocky"\nID_LIKE="rhel centos fedora"\n',
    "root/usr/bin/dnf": "",
    "root/etc/yum.repos.d/all.repo": repositories,
  });
  const { used } = shareMirrors(join(place, "root"), place, {
    distribution: `${login}/rocky`,
    epel: `${login}/e&p`,
    alma: "/unmounted",
  });
  // The script sees the tree's /etc/yum.repos.d over this machine's /etc.
  const script = `here=$1; mkdir "$here/work"
    mount -t overlay -o "lowerdir=/etc,upperdir=$here/root/etc,workdir=$here/work" none /etc
    . "$2"
    flags="--installroot=$here/empty --releasever=9 --noplugins --setopt=reposdir=/etc/yum.repos.d"
    run_dnf $flags --quiet repoquery --queryformat '%{name}'
    run_dnf $flags --nogpgcheck install missing 2>&1 || true
    run_dnf $flags --setopt=gpgcheck=1 install from-baseos 2>&1 || true
    cp /etc/yum.repos.d/sig.repo "$here/sig.repo"
    restore_repositories`;
  const words = ["--mount", "sh", "-euc", script, "sh", place, packageManagerScript("dnf")];
  const { stdout } = await execa("unshare", words, {
    env: { ...environment, HOME: place },
    extendEnv: false,
  });
  assert.doesNotMatch(withoutPasswords(stdout, used), /s3cret/);
  assert.match(stdout, /^from-baseos\n+from-epel\n/);
  assert.equal(
    mirrorFailure(stdout.split("\n"), used)?.cause,
    `the mirror ${url}/rocky lacks the package missing`,
  );
  assert.equal(readFileSync(join(place, "root/etc/yum.repos.d/all.repo"), "utf8"), repositories);
  assert.equal(readFileSync(join(place, "sig.repo"), "utf8"), group);
});

test("a container image comes from another registry, or from a directory of skopeo sync", async (t) => {
  const place = temporaryDirectory(t);
  writeFiles(place, { "tree/etc/marker": "mirrored" });
  const made = `umoci init --layout oci; umoci new --image oci:1; umoci insert --image oci:1 tree /; skopeo copy --quiet oci:oci:1 dir:image`;
  await execa("sh", ["-ec", made], { cwd: place });
  const file = (name: string): Buffer => readFileSync(join(place, "image", name));
  const host = await listen(
    t,
    express()
      .get("/v2/", (_, response) => response.json({}))
      .get("/v2/hub/library/base/manifests/:tag", (_, response) =>
        response.type("application/vnd.oci.image.manifest.v1+json").send(file("manifest.json")),
      )
      .get("/v2/hub/library/base/blobs/:digest", ({ params }, response) =>
        response.send(file(params.digest.slice("sha256:".length))),
      ),
  );
  const pull = async (reference: string, mirror: string): Promise<string> => {
    const source = await mirroredSource(reference, {
      architecture,
      signal,
      mirrors: { registries: { "docker.io": mirror } },
    });
    assert.ok(source);
    const workspace = temporaryDirectory(t);
    await unpack({ source, workspace, root: join(workspace, "rootfs"), signal });
    return readFileSync(join(workspace, "rootfs/etc/marker"), "utf8");
  };
  assert.equal(await pull("docker://base:1", `http://${host}/hub`), "mirrored");
  mkdirSync(join(place, "synced/library"), { recursive: true });
  renameSync(join(place, "image"), join(place, "synced/library/base:1"));
  assert.equal(await pull("docker://docker.io/library/base:1", join(place, "synced")), "mirrored");
  await assert.rejects(pull("docker://base:2", join(place, "synced")), /the mirror lacks base: .*base:2/);
});

test("Node.js comes from a mirror of npm with a password, or from a directory", async (t) => {
  const place = temporaryDirectory(t);
  writeFiles(place, { "package/bin/node": "node", "node-linux/-/.keep": "" });
  await execa("tar", ["-czf", "node-linux/-/node-linux-1.tgz", "package"], { cwd: place });
  const wanted = { name: "node-linux", version: "1", sha256: hash("sha256", "node") };
  for (const npm of [(await serve(t, place)).login, join(place, "node-linux/-")]) {
    const file = join(temporaryDirectory(t), "node");
    await downloadNode(file, wanted, { environment, signal, mirrors: { npm } });
    assert.equal(readFileSync(file, "utf8"), "node");
  }
});
