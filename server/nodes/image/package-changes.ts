import { escapeControls } from "../../../common/escape-controls.ts";
import { AppError } from "../../base/lib/errors.ts";
import { type ImageVersion, referenceOf } from "../../state/model/image.ts";
import { changedIds, type IdChange } from "./account-ids.ts";
import { lostDrivers } from "./drivers.ts";
import { Tree } from "./foreign-tree.ts";
import { type QueryOptions, storedPackagesOf } from "./packages.ts";
import { manifestOf } from "./versions.ts";

/** The differences between two versions, which `from` and `to` name. `kernel` is absent if both have the same release. */
export type PackageChanges = {
  from: string;
  to: string;
  kernel?: { from: string; to: string };
  changed: { name: string; from: string; to: string }[];
  added: Package[];
  removed: Package[];
  changedIds: IdChange[];
  lostDrivers: string[];
};

type Package = { name: string; version: string };

type Packages = ReadonlyMap<string, string>;

/** @throws AppError if the packages of either version are unknown */
export async function comparePackages(
  from: ImageVersion,
  to: ImageVersion,
  options: QueryOptions,
): Promise<PackageChanges> {
  const [before, after] = [await packageList(from, options), await packageList(to, options)];
  return {
    from: referenceOf(from),
    to: referenceOf(to),
    ...(from.kernelVersion !== to.kernelVersion && {
      kernel: { from: from.kernelVersion, to: to.kernelVersion },
    }),
    changed: [...before].flatMap(([name, old]) => {
      const fresh = after.get(name) ?? old;
      return fresh === old ? [] : { name, from: old, to: fresh };
    }),
    added: onlyIn(after, before),
    removed: onlyIn(before, after),
    changedIds: changedIds(new Tree(from.root), new Tree(to.root)),
    lostDrivers: lostDrivers(from, to),
  };
}

/** Returns a line for each package, ID and driver, and a summary. */
export function changeLines(changes: PackageChanges): string[] {
  const { from, to, kernel, changed, added, removed } = changes;
  const lines = [
    ...changed.map((each) => `~ ${each.name} ${each.from} -> ${each.to}`),
    ...added.map(({ name, version }) => `+ ${name} ${version}`),
    ...removed.map(({ name, version }) => `- ${name} ${version}`),
  ];
  const counts = `${changed.length} changed, ${added.length} added, ${removed.length} removed`;
  return [
    ...lines,
    ...(kernel === undefined ? [] : [`kernel: ${kernel.from} -> ${kernel.to}`]),
    ...changes.changedIds.map((each) => `${each.kind} of ${each.name}: ${each.from} -> ${each.to}`),
    ...changes.lostDrivers.map((name) => `lost driver: ${name}`),
    `packages from ${from} to ${to}: ${lines.length === 0 ? "no changes" : counts}`,
  ].map((line) => escapeControls(line));
}

function onlyIn(packages: Packages, others: Packages): Package[] {
  return [...packages].filter(([name]) => !others.has(name)).map(([name, version]) => ({ name, version }));
}

async function packageList(image: ImageVersion, options: QueryOptions): Promise<Packages> {
  const listed = Object.entries(manifestOf(image)?.packages ?? {});
  // The manifests of early releases list no RPM packages.
  const entries = listed.length > 0 ? listed : Object.entries(await storedPackagesOf(image.root, options));
  if (entries.length > 0) return new Map(entries);
  throw new AppError("conflict", `cannot compare packages: ${referenceOf(image)} has no package database`);
}
