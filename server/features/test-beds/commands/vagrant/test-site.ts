import { createHash } from "node:crypto";
import { existsSync, realpathSync, statSync } from "node:fs";
import { join, normalize } from "node:path";
import type { Checkout } from "../../../../admin/site-check/check-site.ts";
import { contentUnavailable } from "../../../../state/inventory/file/source-content.ts";
import { throwIfInvalid, readCluster } from "../../../../state/inventory/file/read-cluster.ts";
import type { Description } from "../../../../state/model/description.ts";
import { storedNames } from "../../../../state/model/site-files.ts";
import type { VagrantSite } from "../../vagrant/machines.ts";
import {
  directoryOf,
  isSiteDirectory,
  namesToStore,
  readEntries,
  readSources,
} from "../../../../cli/site-directory.ts";
import { readClusterFile } from "../../../../cli/text-file.ts";
import { checkDefinitions } from "../lab/site-images.ts";

/** A site's directory or a cluster file, as the commands for Vagrant read it. */
export type TestSite = Checkout & {
  description: Description;
  isDirectory: boolean;
  /** The places in the cluster file whose referenced file is an absent secret, or is encrypted. */
  unavailable: readonly (readonly string[])[];
  /** Absent if the text of the cluster file is all that the head needs. */
  files?: Pick<VagrantSite, "directory" | "excluded" | "fileMode" | "digest">;
};

/** Reads what `lab up` reads, but tolerates the secrets that a clone lacks. @throws AppError */
export async function readTestSite(argument: string): Promise<TestSite> {
  const isDirectory = isSiteDirectory(argument);
  const file = isDirectory ? join(argument, "cluster.yaml") : argument;
  const text = await readClusterFile(file);
  const { sources, errors, access } = await readSources(text, file, { isWholeSite: isDirectory });
  const { description, errors: parseErrors } = readCluster(text, file, sources);
  throwIfInvalid(
    file,
    [...errors, ...parseErrors].filter(({ reason }) => reason?.code !== contentUnavailable.code),
  );
  const warnings: string[] = [];
  const warn = (message: string): void => void warnings.push(message);
  const directory = isDirectory ? realpathSync(argument) : directoryOf(file);
  // A project may have a directory with this name for another purpose.
  const besideFile = /\btemplate\b/.test(text) ? ["templates"] : [];
  const names = isDirectory ? namesToStore(sources, warn) : besideFile;
  const stored = directory === undefined ? {} : await readEntries(directory, names, warn, access);
  const { siteFiles: entries = [], unreadFiles = [] } = stored;
  checkDefinitions(
    stored,
    [...description.groups, ...description.nodes].flatMap(({ image }) => image ?? []),
  );
  // The test head refuses the other unusable files if it needs them.
  for (const { source, message } of unreadFiles) warn(`${source}: ${message}`);
  const site: TestSite = {
    text,
    file,
    sources,
    entries,
    errors,
    warnings,
    definitions: join(directory ?? "", "images.d"),
    description,
    isDirectory,
    unavailable: parseErrors.map(({ path }) => path),
  };
  if (directory === undefined) return site;
  const used = new Set([...names, ...sources.map(({ from }) => normalize(from).split("/")[0])]);
  const excluded = storedNames.filter((name) => !used.has(name) && existsSync(join(directory, name)));
  if (excluded.length > 0)
    warn(`${excluded.join(", ")}: not used; give the directory instead of the cluster file`);
  if (!isDirectory && sources.length + entries.length === 0) return site;
  const digest = createHash("sha256")
    .update(JSON.stringify([sources, entries]))
    .digest("hex");
  const fileMode = (statSync(file).mode & 0o777).toString(8);
  return { ...site, files: { directory, excluded, fileMode, digest } };
}
