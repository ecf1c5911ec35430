import { normalize } from "node:path";
import { exceedsLimit, limits } from "../../../base/lib/limits.ts";
import type { Description, Suspect } from "../../model/description.ts";
import { secretSettings, secretValue, withSecret } from "../../model/settings/hidden.ts";
import { contentOf, type FileContent } from "../../model/settings/file-content.ts";
import { markedPathsOf } from "../../model/settings/secret-files.ts";
import { isPrivateFile, isSecretName, secretKindOf } from "../../model/settings/secret-kinds.ts";
import { octal } from "../../model/settings/field-types.ts";
import type { SourceFile } from "../../model/source-file.ts";
import { below, type Report } from "../validate/report.ts";
import { contentError, contentUnavailable, contentWarning, encryptionOf } from "./source-content.ts";
import { namesakesAmong } from "./copy-names.ts";

type Fields = Readonly<Record<string, unknown>>;

/** A `from` field. `path` leads to it from the top of the cluster file. */
type FileReference = { path: readonly string[]; from: string; isSecret: boolean };

/** A file of a node or group. `fields` is what the cluster file sets for it, and `source` supplies the content. */
type Entry = { fields: unknown; source?: SourceFile; hasOwnMode?: boolean; hasOwnMark?: boolean };

/** A referenced file whose own entry sets neither `secret` nor `mode`. `name` is its path in the checkout, and `path` that on a node. */
type UnmarkedFile = { name: string; path: string; content: FileContent; isPrivate: boolean };

const notSent =
  "the file was not sent with the cluster file; only provision plan, apply and lab up read references";
const encryptedName =
  /\.(?:gpg|pgp|asc|age|enc|encrypted|sops|vault)(?:\.(?:ya?ml|json|env|ini))?$|\/vault\.ya?ml$/;
const contentFields = ["template", "content", "link"];
/** The fields that have no meaning for a link. */
const linkless = ["mode", "owner", "secret"];
/** This takes the place of content that has been reported as unusable, so that it causes no further errors. */
const noContent: FileContent = { base64: "" };

/** Returns the `from` fields of a parsed cluster file, which need not be valid. */
export function fileReferences(document: unknown): FileReference[] {
  const owners = ["groups", "nodes"].flatMap((kind) =>
    Object.entries(fieldsOf(fieldsOf(document)[kind])).map(([name, owner]) => ({
      place: [kind, name, "settings"],
      settings: fieldsOf(fieldsOf(owner)["settings"]),
    })),
  );
  // A group may mark a file as secret whose content its nodes set.
  const secretTargets = new Set(
    owners.flatMap(({ settings }) =>
      Object.entries(filesOf(settings)).flatMap(([target, file]) =>
        fieldsOf(file)["secret"] === true ? target : [],
      ),
    ),
  );
  return owners.flatMap(({ place, settings }) => {
    const reference = (keys: string[], entry: unknown, isSecret: boolean): FileReference[] => {
      const { from } = fieldsOf(entry);
      return typeof from === "string" ? [{ path: [...place, ...keys, "from"], from, isSecret }] : [];
    };
    return [
      ...Object.entries(filesOf(settings)).flatMap(([target, file]) =>
        reference(["files", target], file, secretTargets.has(target)),
      ),
      ...secretSettings.flatMap((name) => reference(name.split("."), secretValue(settings, name), true)),
    ];
  });
}

/** Replaces the `from` fields of one cluster file with the files that the client has sent. It reads nothing itself. */
export class FileReferences {
  readonly warnings = new Set<string>();
  /** The paths on the nodes whose source only its owner can read. */
  readonly ownerOnly = new Set<string>();
  readonly #sources: ReadonlyMap<string, readonly SourceFile[]>;
  readonly #unmarked: UnmarkedFile[] = [];
  readonly #secrets = new Map<string, FileContent | undefined>();
  /** The `from` fields of the files that any level marks as secret. */
  readonly #secretSources: ReadonlySet<string>;
  #files = 0;
  #bytes = 0;

  constructor(sources: readonly SourceFile[], document: unknown) {
    const references = sources.length === 0 ? [] : fileReferences(document);
    this.#secretSources = new Set(references.filter(({ isSecret }) => isSecret).map(({ from }) => from));
    this.#sources = Map.groupBy(sources, ({ from }) => from);
  }

  /** Returns the unvalidated settings of a node or group without references. Error paths are relative to the settings. */
  resolve(settings: unknown, report: Report): unknown {
    return this.#withFiles(this.#withSecrets(settings, report), report);
  }

  /** Returns the unmarked files whose source may be a secret. Call it when the whole cluster file has been read. */
  suspects({ groups, nodes }: Description): Suspect[] {
    const marked = [...markedPathsOf([...groups, ...nodes])].map((path) => ({ path, content: undefined }));
    const sources = [...this.#secrets].map(([path, content]) => ({ path, content }));
    const namesake = namesakesAmong([...marked, ...sources]);
    const reasonOf = ({ name, path, content }: UnmarkedFile): string | undefined => {
      if (isSecretName(name)) return `holds ${secretKindOf(name, content)}`;
      const other = namesake({ path, content }) ?? namesake({ path: name, content });
      return other === undefined ? undefined : `may be a copy of the secret ${other}`;
    };
    return this.#unmarked.flatMap((file): Suspect[] => {
      const { name, path, content, isPrivate } = file;
      const reason = reasonOf(file);
      if (reason !== undefined) return [{ path, content, reason: `${name} ${reason}` }];
      const byMode = `${name} has stricter permissions than other files of the site`;
      return isPrivate ? [{ path, content, reason: byMode, isByMode: true }] : [];
    });
  }

  #withSecrets(given: unknown, report: Report): unknown {
    let settings = given;
    for (const name of secretSettings) {
      const value = secretValue(given, name);
      if (hasReference(value))
        settings = withSecret(settings, name, this.#lineOf(value, below(report, name.split("."))));
    }
    return settings;
  }

  /** Returns the content of a file that holds one secret value, without what an editor adds. */
  #lineOf({ from, ...others }: Fields, report: Report): FileContent | undefined {
    for (const key of Object.keys(others)) report([key], "cannot be combined with from");
    const [source] = this.#sourcesOf(from, {}, report);
    if (source === undefined) return undefined;
    if (source.path !== "") {
      report(["from"], `expected a file, but ${source.from} is a directory`);
      return undefined;
    }
    const content = usableContent(source, false, report);
    this.#secrets.set(normalize(source.from), content);
    return typeof content === "string" ? content.replaceAll(/^\uFEFF|[\r\n]\s{0,256}$/g, "") : content;
  }

  #withFiles(settings: unknown, report: Report): unknown {
    const entries = Object.entries(filesOf(settings));
    if (!entries.some(([, file]) => hasReference(file))) return settings;
    const files = new Map<string, Entry>();
    // A directory comes before the entries inside it, which override its files.
    for (const [target, file] of entries.toSorted(([one], [other]) => one.length - other.length)) {
      if (!hasReference(file)) {
        files.set(target, overridden(files.get(target), file));
        continue;
      }
      const { from, ...fields } = file;
      for (const source of this.#sourcesOf(from, fields, below(report, ["files", target]))) {
        const path = joined(target, source.path);
        files.set(path, {
          source,
          ...ownFieldsOf(source.path === "" ? fields : {}),
          fields: combined(fieldsOf(files.get(path)?.fields), fields),
        });
      }
    }
    const resolved = [...files].map(([path, entry]) => [
      path,
      this.#fileOf(path, entry, below(report, ["files", path])),
    ]);
    return { ...fieldsOf(settings), files: Object.fromEntries(resolved) as unknown };
  }

  #sourcesOf(from: unknown, fields: Fields, report: Report): readonly SourceFile[] {
    const sources = typeof from === "string" ? (this.#sources.get(from) ?? []) : [];
    const error = referenceError(from, fields, sources) ?? this.#count(sources);
    if (error !== undefined) report(["from"], error, error === notSent ? contentUnavailable : undefined);
    return error === undefined && this.#limitError() === undefined ? sources : [];
  }

  #fileOf(path: string, entry: Entry, report: Report): unknown {
    const { source, fields, hasOwnMode = false } = entry;
    if (source === undefined) return fields;
    const stated = fieldsOf(fields);
    if (source.link !== undefined) return { ...without(stated, linkless), link: source.link };
    const program =
      stated["secret"] === false ? undefined : encryptionOf(Buffer.from(source.base64 ?? "", "base64"));
    const isSecret = stated["secret"] === true || this.#secretSources.has(source.from) || isSecretName(path);
    // A node may decrypt the file itself. But git-crypt works only in Git, and ciphertext must not replace a secret in plain text.
    const isLocked =
      program === "git-crypt" || (program !== undefined && isSecret && !encryptedName.test(path));
    const content = usableContent(source, !isLocked, report);
    if (content === undefined) return { ...stated, content: noContent };
    const name = joined(source.from, source.path);
    const given = entry.hasOwnMark === true ? stated : this.#withinConsent(stated, { name, path, content });
    if (source.ownerOnly === true) this.ownerOnly.add(path);
    if (program !== undefined && !encryptedName.test(path))
      this.warnings.add(
        `${name} is still encrypted by ${program}; decrypt it, or set secret to false to confirm that`,
      );
    const warning = contentWarning(name, path, content);
    if (warning !== undefined) this.warnings.add(`${name}: ${warning}`);
    if (given["secret"] === true) this.#secrets.set(normalize(name), content);
    if (given["secret"] === undefined && !hasOwnMode)
      this.#unmarked.push({ name: normalize(name), path, content, isPrivate: source.private === true });
    if (source.executable !== true || hasOwnMode) return { ...given, content };
    // A mode would let all users read a program that is secret without a mark in its own entry.
    const needsDefault =
      (given["secret"] ?? given["mode"]) === undefined && (isSecret || isPrivateFile(path, { content }));
    return { ...given, ...(needsDefault ? { executable: true } : executableMode(given)), content };
  }

  /** Returns the fields that a file takes over from its directory. The consent for a directory was not given for a key that is saved there later. */
  #withinConsent(fields: Fields, { name, path, content }: Omit<UnmarkedFile, "isPrivate">): Fields {
    if (fields["secret"] !== false) return fields;
    const kind =
      secretKindOf(path, content) ?? (isSecretName(name) ? secretKindOf(name, content) : undefined);
    if (kind === undefined) return fields;
    this.warnings.add(
      `${name} holds ${kind}, so secret: false of its directory does not apply; set secret in an entry for ${path}`,
    );
    return without(fields, ["secret"]);
  }

  /** Adds files to the totals. Returns an error for the reference that exceeds a limit first. */
  #count(sources: readonly SourceFile[]): string | undefined {
    if (this.#limitError() !== undefined) return undefined;
    this.#files += sources.length;
    for (const { base64 = "" } of sources) this.#bytes += Buffer.byteLength(base64, "base64");
    return this.#limitError();
  }

  #limitError(): string | undefined {
    return sourceLimitError(this.#files, this.#bytes);
  }
}

/** Returns the error if the files that one cluster file refers to are too many or too large. */
export function sourceLimitError(files: number, bytes: number): string | undefined {
  if (files > limits.sourceFiles)
    return `the number of referenced files ${exceedsLimit(limits.sourceFiles, "files")}`;
  return bytes > limits.sourceBytes
    ? `the size of all referenced files ${exceedsLimit(limits.sourceBytes, "bytes")}; put large files in the image, and common files on a group`
    : undefined;
}

function referenceError(from: unknown, fields: Fields, sources: readonly SourceFile[]): string | undefined {
  if (typeof from !== "string") return "expected the path of a file or directory";
  const other = contentFields.find((field) => Object.hasOwn(fields, field));
  if (other !== undefined) return `cannot be combined with ${other}`;
  return sources.length === 0 ? notSent : undefined;
}

/** Git records only whether a file is executable. The other bits depend on the umask of a checkout, so they are ignored. */
function executableMode({ mode, secret }: Fields): { mode?: string } {
  if (mode === undefined) return { mode: secret === true ? "0700" : "0755" };
  const parsed = octal.safeParse(mode);
  if (!parsed.success) return {};
  // The mode is that of a directory's entry. A program stays executable for those who can read it.
  const bits = Number.parseInt(parsed.data, 8);
  return { mode: (bits | ((bits & 0o444) >> 2)).toString(8).padStart(4, "0") };
}

function usableContent(source: SourceFile, mayBeEncrypted: boolean, report: Report): FileContent | undefined {
  const bytes = Buffer.from(source.base64 ?? "", "base64");
  const error = contentError(joined(source.from, source.path), bytes, mayBeEncrypted);
  if (error === undefined) return contentOf(bytes);
  report([], error.message, error.isUnavailable ? contentUnavailable : undefined);
  return undefined;
}

/** Adds a file's own fields to those of its directory. A secret does not take over a mode that lets all users read it. */
function combined(directory: Fields, own: Fields): Fields {
  const isPublic = !isPrivateFile("", { mode: octal.safeParse(directory["mode"]).data });
  return { ...(own["secret"] === true && isPublic ? without(directory, ["mode"]) : directory), ...own };
}

/** Combines a directory's file with the entry that names it. An entry without content of its own changes only the attributes. */
function overridden(earlier: Entry | undefined, file: unknown): Entry {
  if (earlier === undefined || !isMap(file)) return { fields: file };
  const inherited = fieldsOf(earlier.fields);
  if (Object.hasOwn(file, "link")) return { fields: { ...without(inherited, linkless), ...file } };
  if (!contentFields.some((field) => Object.hasOwn(file, field)))
    return { ...earlier, fields: combined(inherited, file), ...ownFieldsOf(file) };
  // The consent for a directory covers only the content of that directory.
  return {
    fields: combined(inherited["secret"] === false ? without(inherited, ["secret"]) : inherited, file),
  };
}

function ownFieldsOf(fields: Fields): Pick<Entry, "hasOwnMode" | "hasOwnMark"> {
  return { hasOwnMode: Object.hasOwn(fields, "mode"), hasOwnMark: Object.hasOwn(fields, "secret") };
}

function joined(directory: string, inside: string): string {
  return inside === "" ? directory : `${directory.replace(/\/$/, "")}/${inside}`;
}

function without(fields: Fields, names: readonly string[]): Fields {
  return Object.fromEntries(Object.entries(fields).filter(([name]) => !names.includes(name)));
}

function hasReference(file: unknown): file is Fields {
  return isMap(file) && Object.hasOwn(file, "from");
}

function filesOf(settings: unknown): Fields {
  return fieldsOf(fieldsOf(settings)["files"]);
}

function fieldsOf(value: unknown): Fields {
  return isMap(value) ? value : {};
}

function isMap(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
