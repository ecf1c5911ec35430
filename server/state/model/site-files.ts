import { z } from "zod";
import { text } from "./request-fields.ts";
import { slurmSiteFiles } from "./slurm-files.ts";
import { ownerOnly } from "./source-file.ts";

export const siteEntrySchema = z.strictObject({
  path: text.describe("The path in the site's directory, such as `templates/motd.hbs` or `slurm.conf`."),
  base64: z.base64().exactOptional().describe("The content. Absent for a link or an empty directory."),
  link: text.exactOptional().describe("The target of a symbolic link in an image definition."),
  executable: z.boolean().exactOptional().describe("Whether the file is a program or script."),
  private: z.boolean().exactOptional().describe("Whether other users are kept from reading the file."),
});

/** A template, one of Slurm's files, or a part of an image definition. */
export type SiteEntry = z.output<typeof siteEntrySchema>;

export const sentEntrySchema = siteEntrySchema.extend({
  unlessPublic: z
    .boolean()
    .exactOptional()
    .describe(
      "Whether `private` is ignored if the stored file at this path is public, and the new content seems to add no password.",
    ),
  ownerOnly,
});

/** An entry as a client sends it, with what the permissions of its local file show. */
export type SentEntry = z.output<typeof sentEntrySchema>;

/**
 * `overrides` identifies the one version of the head's own file that the entry takes precedence over.
 * `isEdit` is false if that version was only a copy of an applied one.
 */
export type StoredEntry = SiteEntry & { overrides?: { digest: string; isEdit: boolean } };

/** The stored entries by path. A change creates a new map, so caches can use the map as their key. */
export type SiteFiles = ReadonlyMap<string, StoredEntry>;

/** The names in a site's directory that `apply` stores, besides the cluster file. */
export const storedNames: readonly string[] = [
  "templates",
  "slurm.conf",
  "slurmdbd.conf",
  ...slurmSiteFiles,
  "slurm.d",
  "slurmctld.d",
  "images.d",
];

export function kindOf(path: string): "template" | "image" | "slurm" {
  const [first] = path.split("/");
  if (first === "templates") return "template";
  return first === "images.d" ? "image" : "slurm";
}

/** Returns the item that a path belongs to. An item is a single file or a whole image definition, and is never mixed from two sources. */
export function itemOf(path: string): string {
  return kindOf(path) === "image" ? path.split("/", 2).join("/") : path;
}

/** Returns true if `path` is `whole` or is below it. */
export function isPartOf(whole: string, path: string): boolean {
  return `${path}/`.startsWith(`${whole}/`);
}

/** Returns true for the files of Slurm that are installed with their own permissions. */
export function keepsMode(path: string): boolean {
  return kindOf(path) === "slurm" && path !== "slurm.conf" && path !== "slurmdbd.conf";
}

export function templatePath(name: string): string {
  return `templates/${name}.hbs`;
}

/** Returns the names of the images that the files define. */
export function definedImages(files: SiteFiles): string[] {
  return [...files.keys()].flatMap((path) => /^images\.d\/([^/]+)\/image\.yaml$/.exec(path)?.[1] ?? []);
}

export function siteFilesOf(entries: Iterable<StoredEntry>): SiteFiles {
  const sorted = [...entries].sort((one, other) => (one.path < other.path ? -1 : 1));
  return new Map(sorted.map((entry) => [entry.path, entry]));
}

export function bytesOf({ base64 = "" }: SiteEntry): Buffer {
  return Buffer.from(base64, "base64");
}

export function modeOf(entry: SiteEntry): number {
  return (entry.executable === true ? 0o755 : 0o644) & (entry.private === true ? 0o700 : 0o777);
}
