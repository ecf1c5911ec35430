/** Reads compiled locales from the places in which glibc looks for them. */
import { constants } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";

export const localeDirectory = "/usr/lib/locale";
export const localeArchive = `${localeDirectory}/locale-archive`;

/** The content of each category, by the path of its file in the locale's directory. */
export type LocaleData = ReadonlyMap<string, Buffer>;

/** The order is that of the categories' numbers. LC_ALL has a number, but no data. */
const categoryFiles = `LC_CTYPE LC_NUMERIC LC_TIME LC_COLLATE LC_MONETARY LC_MESSAGES/SYS_LC_MESSAGES LC_ALL
  LC_PAPER LC_NAME LC_ADDRESS LC_TELEPHONE LC_MEASUREMENT LC_IDENTIFICATION`
  .split(/\s+/)
  .map((file, number) => ({ file, number }))
  .filter(({ file }) => file !== "LC_ALL");

const archiveMagic = 0xde_02_01_09;
const maxReadBytes = 32 << 20;

/** Returns true for a valid name other than those that every system has. */
export function needsLocaleData(name: string): boolean {
  return /^\w[\w.@+-]{0,63}$/.test(name) && !["C", "POSIX", "C.utf8"].includes(normalizedLocale(name));
}

/** Returns the name under which localedef stores a locale: en_US.UTF-8 becomes en_US.utf8. */
export function normalizedLocale(name: string): string {
  return name.replace(/(?<=\.)[^@]+/, (codeset) =>
    codeset
      .toLowerCase()
      .replaceAll(/[^a-z\d]/g, "")
      .replace(/^\d+$/, "iso$&"),
  );
}

/** Returns undefined if the system below `root` lacks the locale. glibc does not use the archive while LOCPATH is set. */
export async function readLocale(
  name: string,
  { root = "/", usesArchive = true }: { root?: string; usesArchive?: boolean } = {},
): Promise<LocaleData | undefined> {
  const expanded = (await aliasTarget(root, name)) ?? name;
  for (const each of usesArchive ? new Set([name, expanded]) : []) {
    const data = await fromArchive(join(root, localeArchive), normalizedLocale(each));
    if (data !== undefined) return data;
  }
  const data = new Map<string, Buffer>();
  for (const directory of directoryNames(expanded)) {
    for (const { file } of categoryFiles) {
      const content = data.get(file) ?? (await readPart(join(root, localeDirectory, directory, file)));
      if (content.length > 0) data.set(file, content);
    }
  }
  return data.size === 0 ? undefined : data;
}

async function aliasTarget(root: string, name: string): Promise<string | undefined> {
  const text = (await readPart(join(root, "/usr/share/locale/locale.alias"))).toString("latin1");
  const entries = text.matchAll(/^(\S+)[ \t]+([\w.@-]+)/gm);
  return entries.find(([, alias]) => alias?.toLowerCase() === name.toLowerCase())?.[2];
}

/** glibc drops the codeset, the territory and the modifier in turn. For example, en_IN.UTF-8 is stored as en_IN. */
function directoryNames(name: string): Set<string> {
  const [, language = "", territory = "", codeset = "", modifier = ""] =
    /^([^_.@]*)(_[^.@]*)?(\.[^@]*)?(@.*)?$/.exec(name) ?? [];
  const names = [language + territory, language].flatMap((start) =>
    [codeset, normalizedLocale(codeset), ""].map((end) => start + end),
  );
  return new Set([...names.map((each) => each + modifier), ...names]);
}

/** The layout is that of glibc's locale/locarchive.h. The archive can have over 200 MiB, so only its index is read as a whole. */
async function fromArchive(path: string, name: string): Promise<LocaleData | undefined> {
  const header = await readPart(path, 0, 28);
  if (header.length < 28 || header.readUInt32LE(0) !== archiveMagic) return undefined;
  const entries = await readPart(path, header.readUInt32LE(8), 12 * header.readUInt32LE(16));
  const namesOffset = header.readUInt32LE(20);
  const names = (await readPart(path, namesOffset, header.readUInt32LE(24))).toString("latin1");
  for (let at = 0; at + 12 <= entries.length; at += 12) {
    const [nameOffset, recordOffset] = [entries.readUInt32LE(at + 4), entries.readUInt32LE(at + 8)];
    // An unused or deleted entry has no record.
    if (recordOffset !== 0 && names.startsWith(`${name}\0`, nameOffset - namesOffset))
      return await archivedRecord(path, recordOffset);
  }
  return undefined;
}

/** A record is a reference count, followed by the offset and the length of each category. */
async function archivedRecord(path: string, offset: number): Promise<LocaleData | undefined> {
  const data = new Map<string, Buffer>();
  for (const { file, number } of categoryFiles) {
    const range = await readPart(path, offset + 4 + 8 * number, 8);
    if (range.length < 8) return undefined;
    const content = await readPart(path, range.readUInt32LE(0), range.readUInt32LE(4));
    if (content.length < range.readUInt32LE(4)) return undefined;
    data.set(file, content);
  }
  return data;
}

/** Returns no bytes unless the path is a regular file that every user may read. */
async function readPart(path: string, offset = 0, length = maxReadBytes): Promise<Buffer> {
  await using file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK).catch(ignoreMissing);
  const status = await file?.stat();
  if (file === undefined || status?.isFile() !== true || (status.mode & 0o004) === 0) return Buffer.alloc(0);
  const buffer = Buffer.alloc(Math.max(0, Math.min(length, maxReadBytes, status.size - offset)));
  const { bytesRead } = await file.read(buffer, 0, buffer.length, offset);
  return buffer.subarray(0, bytesRead);
}

function ignoreMissing(error: NodeJS.ErrnoException): undefined {
  if (!["ENOENT", "ENOTDIR", "EACCES", "ELOOP"].includes(error.code ?? "")) throw error;
  return undefined;
}
