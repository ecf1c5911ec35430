import { mkdirSync, mkdtempSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { execa } from "execa";
import { removeTreeSync } from "../common/remove-tree.ts";
import type { ImageDefinition } from "../server/nodes/image/definition.ts";
import { fileDigest } from "../server/nodes/image/inputs.ts";
import { runMmdebstrap } from "../server/nodes/image/mmdebstrap.ts";
import { installationRoot, pinnedNode } from "../server/paths.ts";
import { nodeImagePackage } from "../server/state/model/arch.ts";
import { hostArchitecture } from "../server/state/model/image-architecture.ts";
import type { Release } from "./debian-tree.ts";
import { nodeImageInstallScript } from "./node-image-tree.ts";
import { packagesOfKinds } from "./relations.ts";

const mediaTypes = "application/vnd.oci.image";

type Descriptor = { mediaType: string; digest: string; size: number };

/** The trees of the two packages. */
export type Trees = { provision: string; nodeImage?: string };

/**
 * Writes the head as an OCI archive in `directory`, and returns its path. The layers are Debian 13, the node image and Provision.
 * Needs root and a Debian mirror.
 */
export async function buildOciImage(
  trees: Trees,
  release: Release,
  directory: string,
  fast: boolean,
): Promise<string> {
  const file = join(directory, `provision_${release.version}_${hostArchitecture}.oci.tar`);
  mkdirSync(directory, { recursive: true });
  const work = mkdtempSync(join(tmpdir(), "provision-oci-"));
  const layout = join(work, "layout");
  const seconds = Math.floor(release.date.getTime() / 1000);
  const tar = ["--create", "--sort=name", "--numeric-owner", `--mtime=@${seconds}`, "--clamp-mtime"];
  const addLayer = async (tree: string, part: string, isCompressed: boolean) => {
    const archive = join(work, "layer");
    await execa("tar", [...tar, "--file", archive, "--directory", tree, part]);
    const diffId = await digestOf(archive);
    if (!isCompressed) return { diffId, descriptor: await addBlob(layout, archive, "layer.v1.tar") };
    await execa("gzip", ["--no-name", fast ? "-1" : "-9", archive]);
    return { diffId, descriptor: await addBlob(layout, `${archive}.gz`, "layer.v1.tar+gzip") };
  };
  const addJson = (type: string, value: unknown): Promise<Descriptor> => {
    writeFileSync(join(work, "json"), JSON.stringify(value));
    return addBlob(layout, join(work, "json"), type);
  };
  try {
    mkdirSync(join(layout, "blobs/sha256"), { recursive: true });
    const debian = join(work, "debian");
    await installDebian(debian, seconds, join(directory, "oci-build.log"));
    if (trees.nodeImage !== undefined) {
      const script = join(debian, dirname(nodeImagePackage.file), "install");
      mkdirSync(dirname(script), { recursive: true });
      writeFileSync(script, nodeImageInstallScript);
    }
    const layers = [
      await addLayer(debian, ".", true),
      ...(trees.nodeImage === undefined ? [] : [await addLayer(trees.nodeImage, "usr", false)]),
      await addLayer(trees.provision, "usr", true),
    ];
    const diffIds = layers.map(({ diffId }) => diffId);
    const config = await addJson("config.v1+json", imageConfig(release, diffIds));
    const descriptors = layers.map(({ descriptor }) => descriptor);
    const manifest = await addJson("manifest.v1+json", {
      schemaVersion: 2,
      mediaType: `${mediaTypes}.manifest.v1+json`,
      config,
      layers: descriptors,
    });
    // A tag cannot contain + or ~.
    const name = `localhost/provision:${release.version.replaceAll(/[+~]/g, "-")}`;
    const annotations = { "org.opencontainers.image.ref.name": name, "io.containerd.image.name": name };
    const blob = ({ digest }: Descriptor): string => `blobs/${digest.replace(":", "/")}`;
    const files = {
      "oci-layout": { imageLayoutVersion: "1.0.0" },
      "index.json": { schemaVersion: 2, manifests: [{ ...manifest, annotations }] },
      // Docker reads this file instead of the index.
      "manifest.json": [{ Config: blob(config), RepoTags: [name], Layers: descriptors.map(blob) }],
    };
    for (const [path, value] of Object.entries(files))
      writeFileSync(join(layout, path), JSON.stringify(value));
    await execa("tar", [
      ...tar,
      "--file",
      `${file}.new`,
      "--directory",
      layout,
      ...Object.keys(files),
      "blobs",
    ]);
    renameSync(`${file}.new`, file);
    return file;
  } finally {
    for (const path of [work, `${file}.new`]) removeTreeSync(path);
  }
}

async function installDebian(root: string, sourceDateEpoch: number, logFile: string): Promise<void> {
  const packages = [
    ...packagesOfKinds("debian", "head", "nat", "images", "frontend"),
    // The kernel's NFS server would be the host's. tini reaps the processes that the head's programs leave behind.
    ..."nfs-ganesha-vfs chrony ipmitool openssh-client ca-certificates tzdata tini".split(" "),
  ];
  const definition: ImageDefinition = {
    name: "provision",
    suite: "trixie",
    components: ["main"],
    architectures: [hostArchitecture],
    sourceDateEpoch,
    variant: "apt",
    packages,
    packagesByArchitecture: {},
    dpkgExclude: ["/usr/share/doc/*", "/usr/share/info/*", "/usr/share/locale/*", "/usr/share/man/*"],
    dpkgInclude: ["/usr/share/doc/*/copyright"],
    kernelArguments: [],
    init: "/usr/bin/tini",
  };
  await runMmdebstrap({
    definition,
    definitionDirectory: join(installationRoot, "packaging/oci"),
    architecture: hostArchitecture,
    nodeBinary: pinnedNode,
    root,
    logFile,
    environment: process.env,
    isolated: true,
    signal: new AbortController().signal,
    onLine: () => undefined,
  });
  rmSync(logFile);
}

function imageConfig({ version, date }: Release, diffIds: readonly string[]): unknown {
  return {
    created: date.toISOString(),
    architecture: hostArchitecture,
    os: "linux",
    config: {
      Entrypoint: ["/usr/bin/tini", "--", "/usr/sbin/provision-entry-point"],
      Env: ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin", "LANG=C.UTF-8"],
      WorkingDir: "/",
      Volumes: { "/etc/provision": {}, "/var/lib/provision": {}, "/srv/provision": {} },
      Labels: { "org.opencontainers.image.title": "Provision", "org.opencontainers.image.version": version },
    },
    rootfs: { type: "layers", diff_ids: diffIds },
  };
}

/** Moves a file into the layout, under the name of its digest. */
async function addBlob(layout: string, file: string, type: string): Promise<Descriptor> {
  const [digest, { size }] = [await digestOf(file), statSync(file)];
  renameSync(file, join(layout, "blobs", digest.replace(":", "/")));
  return { mediaType: `${mediaTypes}.${type}`, digest, size };
}

async function digestOf(file: string): Promise<string> {
  return `sha256:${await fileDigest(file)}`;
}
