import { sql } from "kysely";
import { inBatches, pacer } from "../../../base/lib/slices.ts";
import type { FileContent } from "../../model/settings/file-content.ts";
import type { StoredEntry } from "../../model/site-files.ts";
import type { Database } from "../database.ts";
import {
  digestOf,
  type Files,
  listDigestOf,
  type PackedEntry,
  type PackedFiles,
  type PackedSettings,
} from "./pack.ts";
import { contentsAtOnce, storedValues } from "./rows.ts";
import { damageText } from "./verify.ts";

/** `damaged` makes the error for a content that cannot be read. */
export type ContentSource = Pick<Database, "db"> & { health: Pick<Database["health"], "damaged"> };

/**
 * Replaces the digests in the settings of these nodes or groups with their files, in place. Equal lists and contents share their memory.
 * @throws AppError if a content is missing or damaged
 */
export async function unpackOwners(
  database: ContentSource,
  owners: Iterable<{ name: string; settings?: PackedSettings } | undefined>,
): Promise<void> {
  const packed: { settings: PackedSettings; digest: string }[] = [];
  const subjects = new Map<string, string>();
  for (const owner of owners) {
    const digest = listDigestOf(owner?.settings);
    if (digest === undefined || owner?.settings === undefined) continue;
    packed.push({ settings: owner.settings, digest });
    subjects.set(digest, `the list of the files of ${owner.name}`);
  }
  const lists = await readContents<PackedFiles>(database, subjects);
  await unpackLists(database, [...lists.values()]);
  for (const { settings, digest } of packed) settings.files = lists.get(digest) as Files;
}

/** Returns an owner's list of files without reading their long contents. @throws AppError if the list is missing or damaged */
export async function packedFilesOf(
  database: ContentSource,
  { name, settings }: { name: string; settings?: PackedSettings },
): Promise<PackedFiles | Files> {
  const files = settings?.files ?? {};
  if (typeof files !== "string") return files;
  const subjects = new Map([[files, `the list of the files of ${name}`]]);
  return (await readContents<PackedFiles>(database, subjects)).get(files) ?? {};
}

/** Replaces the digests in these lists with the contents, in place. @throws AppError if one is missing or damaged */
export async function unpackLists(database: ContentSource, lists: readonly PackedFiles[]): Promise<Files[]> {
  const packed: { file: NonNullable<PackedFiles[string]>; digest: string }[] = [];
  const subjects = new Map<string, string>();
  const pause = pacer();
  for (const list of lists) {
    for (const [path, file] of Object.entries(list)) {
      if (typeof file?.content !== "object" || !("digest" in file.content)) continue;
      packed.push({ file, digest: file.content.digest });
      subjects.set(file.content.digest, `the content of ${path}`);
    }
    await pause();
  }
  const contents = await readContents<FileContent>(database, subjects);
  for (const { file, digest } of packed) file.content = contents.get(digest) as FileContent;
  return lists as Files[];
}

/** Replaces the digests in a site's files with the contents, in place. @throws AppError if one is missing or damaged */
export async function unpackEntries(
  database: ContentSource,
  entries: Iterable<PackedEntry | undefined>,
): Promise<void> {
  const packed = [...entries].filter(
    (entry): entry is StoredEntry & { digest: string } => entry?.digest !== undefined,
  );
  const subjects = new Map(packed.map(({ digest, path }) => [digest, `the content of ${path}`]));
  const contents = await readContents<{ base64: string }>(database, subjects);
  for (const entry of packed) {
    Object.assign(entry, contents.get(entry.digest));
    delete (entry as PackedEntry).digest;
  }
}

/** Yields the lists of files that contain one of `marks`, and that the changes after `number` have replaced. @throws AppError if any list is damaged */
export async function* replacedLists(
  database: ContentSource,
  number: number,
  marks: readonly string[],
): AsyncGenerator<PackedFiles> {
  const { db, health } = database;
  const used = db.selectFrom("history_contents").select("content_id").distinct().where("change", ">", number);
  const pause = pacer();
  for (const batch of inBatches(await used.execute(), contentsAtOnce)) {
    const ids = batch.map((row) => row.content_id);
    // The other contents are a site's files, which need not be hashed here.
    const list = sql<string | null>`iif(value glob '{"base64":*', null, value)`.as("list");
    const rows = await db.selectFrom("contents").select(["digest", list]).where("id", "in", ids).execute();
    if (
      rows.length < ids.length ||
      rows.some((row) => row.list !== null && digestOf(row.list) !== row.digest)
    )
      throw health.damaged("a file in the history is missing or does not match its digest");
    for (const row of rows)
      if (marks.some((mark) => row.list?.includes(mark))) yield JSON.parse(row.list ?? "") as PackedFiles;
    await pause();
  }
}

/** Returns all of these contents, or throws. `subjects` names each digest for the error, which must not show a secret's digest. */
async function readContents<Value>(
  database: ContentSource,
  subjects: ReadonlyMap<string, string>,
): Promise<Map<string, Value>> {
  const values = new Map<string, Value>();
  for await (const [digest, json] of storedValues(database.db, [...subjects.keys()]))
    values.set(digest, JSON.parse(json) as Value);
  for (const [digest, subject] of subjects)
    if (!values.has(digest)) throw database.health.damaged(damageText(subject));
  return values;
}
