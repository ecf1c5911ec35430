// The table of Provision's files in the image store. Their contents are the record, so that a copied version needs no further file.
import { lstatSync, statSync } from "node:fs";
import { join } from "node:path";
import { isVersionName } from "../../state/model/image-reference.ts";
import { orUndefined } from "../../base/lib/errors.ts";
import { listOrEmpty } from "../../base/os/files.ts";
import { everything, type OwnName } from "../../base/lib/own-names.ts";
import { type Area, hasRecord, foreignFilesIn } from "../../base/os/ownership.ts";

const version = String.raw`\d{8}-[0-9a-f]{8}(?:\.\d+)?`;

/** The first line of a build's log. It identifies the directory of an image whose first build has failed. */
export const buildLogHeader = "# Provision build log\n";

export const versionContents = {
  contents: /^(?:vmlinuz|initrd\.img|rootfs\.squashfs|manifest\.json)$/,
  trees: /^rootfs$/,
};

const workspaceName = /^\.building-\d+(?:-\d+)?(?:-part)?$/;

export const removalName = new RegExp(String.raw`^\.removing-${version}`);

/** The copy of a file that build-image --package has added. */
export const keptPackageName = /^package-[0-9a-f]{64}\.(?:deb|rpm)$/;

export const dkmsLogs: OwnName = { name: /^dkms-.*\.log$/, text: /^DKMS/ };

const imageFiles: readonly OwnName[] = [
  {
    name: new RegExp(`^${version}$`),
    ...versionContents,
    proof: { file: "manifest.json", text: /"(?:inputsDigest|kernelArguments)":/ },
  },
  { name: removalName, ...versionContents },
  { name: /^history\.jsonl$/, proof: { text: /^\{.*"atMs":/m } },
  // The second form is mmdebstrap's first line, in the log of a release without the header.
  { name: /^build\.log$/, proof: { text: /^(?:# Provision build log\n|I: chroot architecture )/ } },
  { name: /^restored-recipes\.json$/, proof: { text: /^\{"recipes":/ } },
  dkmsLogs,
  { name: keptPackageName },
  { name: everything, link: new RegExp(`^${version}$`) },
];

const storeFiles: readonly OwnName[] = [
  { name: /^\.(?:copying|receiving)$/, ...versionContents },
  { name: /^\.(?:mirror|other-head)\.json$/, text: /^[[{]/ },
  { name: /^\.lab-store$/, text: /^$/ },
  { name: /^\.standby-kept$/, trees: /^\d{4}-\d\d-\d\dT[\d-]+Z-\w{6}$/ },
];

/** Returns the directory of one image as an area. */
export function imageArea(path: string): Area {
  const names = listOrEmpty(path);
  // These rules cover damaged files, and the log of an earlier release's failed build in a directory that is named after Provision.
  const isInherited =
    (names.includes("history.jsonl") && names.some(isVersionName)) ||
    (path.split("/").includes("provision") && names.join() === "build.log");
  return { path, names: imageFiles, isInherited };
}

/** Returns the foreign files that a build would replace. A full disk leaves a log without its header, so one without data does not count. */
export function foreignFilesForImage(path: string): string[] {
  return foreignFilesIn(imageArea(path)).filter((each) => {
    const status = orUndefined(() => statSync(each));
    return !(status?.size === 0 && (status.isFile() || status.isCharacterDevice()));
  });
}

/** Returns the names of the builds' workspaces. One has no record just after its creation, just before its end, or in an earlier release. */
export function workspacesIn(store: string): string[] {
  return listOrEmpty(store).filter((name) => {
    const path = join(store, name);
    if (!workspaceName.test(name) || orUndefined(() => lstatSync(path))?.isDirectory() !== true) return false;
    const names = listOrEmpty(path);
    return (
      hasRecord(path) ||
      names.length === 0 ||
      names.some((each) => /^(?:rootfs|initrd\.img|unpacking)/.test(each))
    );
  });
}

/** Returns the top of the store as an area. */
export function storeArea(path: string): Area {
  const workspaces = workspacesIn(path).map((name) => ({
    name: new RegExp(`^${RegExp.escape(name)}$`),
    trees: everything,
  }));
  return { path, names: [...workspaces, ...storeFiles], isSelfEvident: true };
}
