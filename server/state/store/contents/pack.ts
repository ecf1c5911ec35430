// A long file is a row of `contents`, and its owner has only the digest. The list of an owner's files is such a row too, so that a change of
// another setting costs the same for any number of files.
import { hash } from "node:crypto";
import type { FileContent } from "../../model/settings/file-content.ts";
import type { Settings } from "../../model/settings/settings.ts";
import type { StoredEntry } from "../../model/site-files.ts";

export type Files = NonNullable<Settings["files"]>;

/** A list of files as it is stored. */
export type PackedFiles = Record<
  string,
  { content?: FileContent | { digest: string }; secret?: boolean; mode?: string } | null
>;

/** Settings as they are stored. If `files` is a string, it is the digest of a list. */
export type PackedSettings = Omit<Settings, "files"> & { files?: Files | string };

export type Packed<Owner> = Omit<Owner, "settings"> & { settings?: PackedSettings };

/** A site's file as it is stored. `digest` replaces `base64`. */
export type PackedEntry = StoredEntry & { digest?: string };

/** A row of `contents`. Only a list has `parts`, which are its long files. */
export type Content = {
  digest: string;
  bytes: number;
  value: FileContent | PackedFiles;
  parts: readonly Content[];
};

/** A value of up to this length stays in its owner's row, because a reference and its index entries would cost as much. */
const inlineLength = 256;

/** Settings are immutable, so a list or a file is hashed only once. */
const hashed = new WeakMap<object, Content>();

export function digestOf(json: string): string {
  return hash("sha256", json);
}

/** Returns the digest of the list that stored settings refer to. */
export function listDigestOf(settings: PackedSettings | undefined): string | undefined {
  return typeof settings?.files === "string" ? settings.files : undefined;
}

/** Converts nodes, groups and a site's files to their stored form, and collects the contents that they refer to. */
export class Packer {
  /** All contents by digest, including the parts of lists. */
  readonly contents = new Map<string, Content>();
  /** The digests that the packed values contain themselves. */
  readonly references = new Set<string>();

  owner<Owner extends { settings?: Settings }>(owner: Owner): Packed<Owner> {
    const files = owner.settings?.files;
    if (files === undefined) return owner;
    const list = hashed.get(files) ?? listOf(files);
    if (list.parts.length === 0 && list.bytes <= inlineLength) return owner;
    hashed.set(files, list);
    return { ...owner, settings: { ...owner.settings, files: this.#refer(list) } };
  }

  entry(entry: StoredEntry): PackedEntry {
    const { base64, ...rest } = entry;
    if (base64 === undefined || base64.length <= inlineLength) return entry;
    return { ...rest, digest: this.#refer(hashed.getOrInsertComputed(entry, () => contentOf({ base64 }))) };
  }

  /** Returns the size of the contents that `other` lacks. */
  bytesWithout(other: Pick<ReadonlySet<string>, "has">): number {
    return this.contents
      .values()
      .reduce((sum, { digest, bytes }) => sum + (other.has(digest) ? 0 : bytes), 0);
  }

  #refer(content: Content): string {
    if (!this.references.has(content.digest))
      for (const each of [...content.parts, content]) this.contents.set(each.digest, each);
    this.references.add(content.digest);
    return content.digest;
  }
}

function listOf(files: Files): Content {
  const entries: [string, PackedFiles[string]][] = [];
  const parts: Content[] = [];
  for (const [path, file] of Object.entries(files)) {
    const content = file?.content ?? "";
    const { length } = typeof content === "string" ? content : content.base64;
    if (file === null || length <= inlineLength) entries.push([path, file]);
    else {
      const part = hashed.getOrInsertComputed(file, () => contentOf(content));
      parts.push(part);
      entries.push([path, { ...file, content: { digest: part.digest } }]);
    }
  }
  return contentOf(Object.fromEntries(entries), parts);
}

function contentOf(value: Content["value"], parts: readonly Content[] = []): Content {
  const json = JSON.stringify(value);
  return { digest: digestOf(json), bytes: Buffer.byteLength(json), value, parts };
}
