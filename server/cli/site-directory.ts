import { existsSync, realpathSync, statSync } from "node:fs";
import { basename, dirname, join, normalize } from "node:path";
import { errnoOf, messageOf, orUndefined, type ValidationError } from "../base/lib/errors.ts";
import type { PlanRequest } from "../state/model/requests.ts";
import type { SourceFile } from "../state/model/source-file.ts";
import { hasPlaceholder, placeholderError } from "../state/model/settings/placeholders.ts";
import { readClusterFile } from "./text-file.ts";
import { kindOf, storedNames } from "../state/model/site-files.ts";
import { CheckoutAccess } from "../state/site-files/checkout-access.ts";

type Entries = Pick<PlanRequest, "siteFiles" | "unreadFiles">;

/** `access` is absent if the cluster file has no directory. */
type Sources = { sources: SourceFile[]; errors: ValidationError[]; access?: CheckoutAccess };

/** Reads a cluster file, with the files that it refers to, or a whole site directory. @throws AppError */
export async function readSite(
  argument: string,
  warn?: (message: string) => void,
): Promise<Omit<PlanRequest, "merge">> {
  const file = isSiteDirectory(argument) ? join(argument, "cluster.yaml") : argument;
  const text = await readClusterFile(file);
  // Most files have no reference, and only the head needs to parse them.
  const { sources = [], access } = /\bfrom\b/.test(text)
    ? await requireSources(text, file, file !== argument)
    : {};
  const site = { text, file, ...(sources.length === 0 ? {} : { sources }) };
  if (file !== argument)
    return {
      ...site,
      ...(await readEntries(realpathSync(argument), namesToStore(sources, warn), warn, access)),
    };
  const directory = basename(file) === "cluster.yaml" ? directoryOf(file) : undefined;
  const ignored = namesToStore(sources).filter(
    (name) => directory !== undefined && existsSync(join(directory, name)),
  );
  if (ignored.length > 0)
    warn?.(`only the cluster file is read; give its directory to include ${ignored.join(", ")}`);
  return site;
}

/** Leaves out Slurm's files if `from` installs them, as it does for a site that runs Slurm by itself. */
export function namesToStore(
  sources: readonly Pick<SourceFile, "from">[],
  warn?: (message: string) => void,
): string[] {
  const installed = new Set(sources.map(({ from }) => normalize(from).split("/")[0]));
  const skipped = storedNames.filter((name) => kindOf(name) === "slurm" && installed.has(name));
  for (const name of skipped)
    warn?.(`${name} is not given to the head's Slurm, because the cluster file refers to it`);
  return storedNames.filter((name) => !skipped.includes(name));
}

export function isSiteDirectory(argument: string): boolean {
  return argument !== "-" && isDirectory(argument);
}

/** Reads the directory `templates` beside a cluster file. */
export async function templatesBeside(file: string): Promise<Entries> {
  const directory = directoryOf(file);
  return directory === undefined ? { siteFiles: [] } : readEntries(directory, ["templates"]);
}

/** Reads the given parts of the site in `directory`, which is a real path. `access` has the site's other files. @throws AppError */
export async function readEntries(
  directory: string,
  names: readonly string[],
  warn?: (message: string) => void,
  access = accessWith(directory, join(directory, "cluster.yaml")),
): Promise<Entries> {
  const { readSiteEntries } = await import("./site-entries.ts");
  const { entries, errors, warnings } = readSiteEntries(directory, names, access);
  for (const warning of warnings) warn?.(warning);
  // Only the head knows whether the cluster needs these files.
  const unreadFiles = errors.map(({ source = "", message }) => ({ source, message }));
  return { siteFiles: entries, ...(unreadFiles.length > 0 && { unreadFiles }) };
}

/** Returns the permissions of a checkout of which only the cluster file has been read. */
function accessWith(directory: string, clusterFile: string): CheckoutAccess {
  const access = new CheckoutAccess(directory);
  const mode = orUndefined(() => statSync(clusterFile).mode);
  if (mode !== undefined) access.add({ place: join(directory, basename(clusterFile)), mode });
  return access;
}

async function requireSources(text: string, file: string, isWholeSite: boolean): Promise<Sources> {
  const { throwIfInvalid } = await import("../state/inventory/file/read-cluster.ts");
  const found = await readSources(text, file, { isWholeSite });
  throwIfInvalid(file, found.errors);
  return found;
}

/**
 * Reads the files that a cluster file refers to. `shownAs` is its name in errors.
 * With `isWholeSite`, the permissions of the templates and the other stored files beside it count too.
 */
export async function readSources(
  text: string,
  file: string,
  { shownAs = file, isWholeSite }: { shownAs?: string; isWholeSite: boolean },
): Promise<Sources> {
  const { parseClusterYaml } = await import("../state/inventory/file/cluster-schema.ts");
  const { fileReferences } = await import("../state/inventory/file/file-references.ts");
  const { contentUnavailable } = await import("../state/inventory/file/source-content.ts");
  const { SourceReader } = await import("./source-reader.ts");
  const yaml = parseClusterYaml(text, file);
  const directory = directoryOf(file);
  const reader = new SourceReader(directory);
  const errors: ValidationError[] = [];
  const written = fileReferences(yaml.value);
  const isPerNode = ({ path, from }: (typeof written)[number]): boolean =>
    path[3] === "files" && hasPlaceholder(from);
  const { readCluster } = await import("../state/inventory/file/read-cluster.ts");
  const nodeSources = written.some(isPerNode) ? readCluster(text, file).nodeSources : [];
  const byField = Map.groupBy(nodeSources, ({ path }) => path.join());
  const references = written.flatMap((field) =>
    isPerNode(field)
      ? (byField.get(field.path.join()) ?? []).map((source) => ({ ...field, ...source }))
      : field,
  );
  for (const { path, from, isSecret } of references) {
    try {
      reader.add(from);
    } catch (error) {
      const { line, column } = yaml.positionOf(path);
      const isWithheld =
        isSecret && error instanceof Error && ["ENOENT", "EACCES"].includes(errnoOf(error.cause) ?? "");
      errors.push({
        source: `${shownAs}:${line}:${column}`,
        path,
        message: placeholderError(from) ?? messageOf(error),
        ...(isWithheld && placeholderError(from) === undefined && { reason: contentUnavailable }),
      });
      if (reader.isFull) break;
    }
  }
  if (directory === undefined) return { sources: [], errors };
  const access = accessWith(directory, file);
  if (isWholeSite) (await import("./site-entries.ts")).listSite(directory, namesToStore(references), access);
  return { sources: reader.files(access), errors, access };
}

/** Returns the real path of the directory that holds a file, or undefined for standard input and pipes. */
export function directoryOf(file: string): string | undefined {
  if (file === "-" || orUndefined(() => statSync(file).isFile()) !== true) return undefined;
  return orUndefined(() => dirname(realpathSync(file)));
}

function isDirectory(path: string): boolean {
  return orUndefined(() => statSync(path).isDirectory()) === true;
}
