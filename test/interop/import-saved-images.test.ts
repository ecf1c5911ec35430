import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test, type TestContext } from "node:test";
import { execa } from "execa";
import { readOrEmpty } from "../../server/base/os/files.ts";
import { parseSource, unpack } from "../../server/nodes/image/unpack.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { until } from "../support/general/until.ts";

// podman saves images with skopeo's library. Docker's formats are assembled here from their specifications.

const place = mkdtempSync(join(tmpdir(), "provision-saved-"));
const at = (name: string): string => join(place, name);
const sh = (script: string) => execa("sh", ["-ec", script], { cwd: place });
after(() => rmSync(place, { recursive: true }));

before(() =>
  sh(`for name in rocky alma; do
        mkdir -p tree/etc; printf $name >tree/etc/name
        umoci init --layout $name; umoci new --image $name:9; umoci insert --image $name:9 tree /
      done`),
);

/** Returns the name that the unpacked image has in /etc/name. */
async function nameIn(t: TestContext, source: string): Promise<string> {
  const workspace = temporaryDirectory(t);
  const root = join(workspace, "rootfs");
  const { signal } = new AbortController();
  const parsed = parseSource(source.replace("%", `${place}/`));
  await unpack({ source: parsed, workspace, root, architecture: "amd64", signal });
  assert.deepEqual(readdirSync(workspace), ["rootfs"]);
  return readFileSync(join(root, "etc/name"), "utf8");
}

const descriptorOf = (layout: string) =>
  JSON.parse(readFileSync(at(`${layout}/index.json`), "utf8")).manifests[0];

/** Writes a layout with the blobs of both images and the given index. */
async function writeLayout(name: string, manifests: object[]): Promise<void> {
  await sh(`mkdir -p ${name}; cp -r rocky/. alma/. ${name}`);
  writeFileSync(at(`${name}/index.json`), JSON.stringify({ schemaVersion: 2, manifests }));
}

function addBlob(layout: string, document: { mediaType: string; [key: string]: unknown }) {
  const text = JSON.stringify(document);
  mkdirSync(at(`${layout}/blobs/sha256`), { recursive: true });
  writeFileSync(at(`${layout}/blobs/sha256/${hash("sha256", text)}`), text);
  return { mediaType: document.mediaType, digest: `sha256:${hash("sha256", text)}`, size: text.length };
}

test("every format of podman and skopeo is read, as a directory and as an archive", async (t) => {
  await sh(`
    skopeo copy oci:rocky:9 oci:named:localhost/rocky:9
    skopeo copy oci:rocky:9 oci:nameless
    skopeo copy oci:rocky:9 oci-archive:oci.tar:localhost/rocky:9
    skopeo copy oci:rocky:9 docker-archive:docker.tar:localhost/rocky:9
    skopeo copy --format v2s2 oci:rocky:9 dir:plain
    printf signed >plain/signature-1
    mkdir extracted; tar -xf docker.tar -C extracted
    gzip -c docker.tar >rocky:9.tar.gz; zstd -q oci.tar; tar -cf wrapped.tar plain`);
  for (const source of [
    "oci:%named:localhost/rocky:9",
    "oci:%named:rocky:9",
    "oci:%named:9",
    "oci:%named",
    "%named",
    "%nameless",
    "%oci.tar",
    "oci-archive:%oci.tar.zst:localhost/rocky:9",
    "%docker.tar",
    "%rocky:9.tar.gz",
    "%extracted",
    "%plain",
    "dir:%plain",
    "%wrapped.tar",
  ])
    assert.equal(await nameIn(t, source), "rocky", source);
  await assert.rejects(nameIn(t, "oci:%named:latest"), /has no tag latest; its tags: localhost\/rocky:9$/);
});

test("one of several images is selected by its name, and never by chance", async (t) => {
  await sh(`mkdir both; for name in rocky alma; do
    skopeo copy oci:$name:9 docker-archive:$name.tar:localhost/$name:9; tar -xf $name.tar -C both; mv both/manifest.json $name.json
  done`);
  const lists = ["rocky", "alma"].flatMap((name) => JSON.parse(readFileSync(at(`${name}.json`), "utf8")));
  writeFileSync(at("both/manifest.json"), JSON.stringify(lists));
  // Docker 25 names both images "9" in the OCI index.
  const named = (name: string) => ({
    ...descriptorOf(name),
    annotations: {
      "io.containerd.image.name": `docker.io/library/${name}:9`,
      "org.opencontainers.image.ref.name": "9",
    },
  });
  await writeLayout("docker-25", [named("rocky"), named("alma")]);
  await sh("tar -cf both.tar -C both .; tar -cf docker-25.tar -C docker-25 .");
  for (const file of ["both.tar", "docker-25.tar"]) {
    assert.equal(await nameIn(t, `docker-archive:%${file}:alma:9`), "alma");
    assert.equal(await nameIn(t, `docker-archive:%${file}:@0`), "rocky");
    for (const source of [`%${file}`, `docker-archive:%${file}:9`])
      await assert.rejects(nameIn(t, source), /several images that match; its tags: .*rocky:9, .*alma:9$/);
  }
});

test("the architecture is selected from an index, also with Docker's media types", async (t) => {
  const on = (architecture: string, descriptor: object) => ({
    ...descriptor,
    annotations: {},
    platform: { os: "linux", architecture },
  });
  await writeLayout("flat", [on("arm64", descriptorOf("alma")), on("amd64", descriptorOf("rocky"))]);
  assert.equal(await nameIn(t, "%flat"), "rocky");

  const { digest } = descriptorOf("rocky");
  const { config, layers } = JSON.parse(readFileSync(at(`rocky/blobs/${digest.replace(":", "/")}`), "utf8"));
  const type = "application/vnd.docker";
  const manifest = addBlob("list", {
    schemaVersion: 2,
    mediaType: `${type}.distribution.manifest.v2+json`,
    config: { ...config, mediaType: `${type}.container.image.v1+json` },
    layers: [{ ...layers[0], mediaType: `${type}.image.rootfs.diff.tar.gzip` }],
  });
  // With containerd's store, Docker saves the whole list but only the blobs of one architecture.
  const list = addBlob("list", {
    schemaVersion: 2,
    mediaType: `${type}.distribution.manifest.list.v2+json`,
    manifests: [on("arm64", { ...manifest, digest: `sha256:${"0".repeat(64)}` }), on("amd64", manifest)],
  });
  await writeLayout("list", [{ ...list, annotations: { "org.opencontainers.image.ref.name": "9" } }]);
  assert.equal(await nameIn(t, "oci:%list:9"), "rocky");
});

/** Unpacks its first argument into its second, and prints the notes or the error. */
const program = `
  const { parseSource, unpack } = await import(${JSON.stringify(import.meta.resolve("../../server/nodes/image/unpack.ts"))});
  const [source, workspace] = process.argv.slice(1);
  const { signal } = new AbortController();
  const notes = unpack({ source: parseSource(source), workspace, root: workspace + "/rootfs", signal });
  console.log(...await notes.catch(({ code, hint }) => [code, hint]));`;

test("a file system that is mounted below a directory is named as left out", async (t) => {
  const tree = temporaryDirectory(t);
  for (const name of ["etc", "proc", "var"]) mkdirSync(join(tree, name));
  const workspace = temporaryDirectory(t);
  const script = 'for each in proc var; do mount -t tmpfs none "$2/$each"; done; exec "$0" -e "$@"';
  const words = ["--mount", "sh", "-ec", script, process.execPath, program, tree, workspace];
  assert.match((await execa("unshare", words)).stdout, /^left out other file systems; .*: \/var$/);
});

test("a full image store is not blamed on the source", async (t) => {
  await sh(`mkdir -p large/etc; head -c 1M /dev/urandom >large/etc/data; tar -cf large.tar -C large .
    umoci init --layout large-oci; umoci new --image large-oci:9; umoci raw add-layer --image large-oci:9 large.tar`);
  const script = 'mount -t tmpfs -o size=256k none "$3"; exec "$0" -e "$@"';
  for (const name of ["large", "large.tar", "large-oci"]) {
    const words = [
      "--mount",
      "sh",
      "-ec",
      script,
      process.execPath,
      program,
      at(name),
      temporaryDirectory(t),
    ];
    assert.match((await execa("unshare", words)).stdout, /^environment free up space/, name);
  }
});

test("tar does not outlive an import that is killed", async (t) => {
  await sh("mkfifo endless.tar");
  const words = ["-e", program, at("endless.tar"), temporaryDirectory(t)];
  const importer = execa(process.execPath, words, { reject: false, stdio: "ignore" });
  const child = (): string => readOrEmpty(`/proc/${importer.pid}/task/${importer.pid}/children`).trim();
  const isTar = (pid: string): boolean => readOrEmpty(`/proc/${pid}/cmdline`).startsWith("tar\0");
  await until("tar runs", () => isTar(child()));
  const tar = child();
  t.after(() => isTar(tar) && process.kill(Number(tar), "SIGKILL"));
  importer.kill("SIGKILL");
  await until("tar has exited", () => !isTar(tar));
});
