import { readFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import {
  type LocaleData,
  localeDirectory,
  needsLocaleData,
  normalizedLocale,
  readLocale,
} from "../../../common/locale-data.ts";
import { orUndefined } from "../../base/lib/errors.ts";
import type { ContributedFile, FileSource } from "./files/file-sources.ts";

/** Returns the variables, such as LANG, for a value of the configuration key `locale`. `root` is the head's root directory. */
export function localeVariables(locale: string | undefined, root = "/"): Map<string, string> {
  if (locale !== "head") return new Map(locale === undefined ? [] : [["LANG", locale]]);
  // Logins read the first file on Debian and Ubuntu, and the second on Enterprise Linux.
  for (const file of ["/etc/default/locale", "/etc/locale.conf"]) {
    const text = orUndefined(() => readFileSync(join(root, file), "utf8")) ?? "";
    const lines = [...text.matchAll(/^\s*(?:export\s+)?(LANG|LC_[A-Z]+)=["']?(\w[\w.@+-]*)/gm)];
    if (lines.length > 0) return new Map(lines.map(([, variable = "", name = ""]) => [variable, name]));
  }
  return new Map();
}

/** Gives nodes their locale. Its compiled data comes from the head, so that both sort and format text alike. */
export class Locales {
  readonly #root: string;
  readonly #variables: ReadonlyMap<string, string>;
  readonly #data = new Map<string, LocaleData | undefined>();
  readonly #files = new Map<string, Promise<ContributedFile[]>>();

  /** `defaultLocale` is the configuration key. `root` is the head's root directory. */
  constructor(defaultLocale: string | undefined, root = "/") {
    this.#root = root;
    this.#variables = localeVariables(defaultLocale, root);
  }

  /** Returns the source for a node with this value of the setting `locale`, and this image. */
  async sourceFor(setting: string | undefined, imageRoot: string | undefined): Promise<FileSource> {
    const key = `${setting} ${imageRoot}`;
    const files = this.#files.get(key) ?? this.#filesFor(setting, imageRoot);
    this.#files.set(key, files);
    const [result] = await Promise.allSettled([files]);
    if (result.status === "rejected") this.#files.delete(key);
    return {
      name: "the locale",
      inputs: () => [],
      of: () => {
        if (result.status === "rejected") throw result.reason;
        return { files: result.value };
      },
    };
  }

  async #filesFor(setting: string | undefined, imageRoot: string | undefined): Promise<ContributedFile[]> {
    const defaults = new Set(this.#variables.values());
    const sent = new Map<string, LocaleData>();
    let isComplete = true;
    // A node with its own setting still needs the default locale, for the jobs that come from the head.
    for (const name of new Set([...defaults, setting ?? "C"].filter(needsLocaleData))) {
      const ofImage = imageRoot === undefined ? undefined : await readLocale(name, { root: imageRoot });
      if (ofImage !== undefined && !defaults.has(name)) continue;
      const data = await this.#ofHead(name);
      if (data === undefined || !(await canLoad(imageRoot, data))) isComplete &&= ofImage !== undefined;
      else if (!isEqual(data, ofImage)) sent.set(normalizedLocale(name), data);
    }
    // A variable that names a missing locale would make programs fall back from UTF-8 to ASCII.
    const selects = isComplete && setting === undefined && defaults.size > 0;
    return [...dataFiles(sent), ...(selects ? selectingFiles(this.#variables) : [])];
  }

  async #ofHead(name: string): Promise<LocaleData | undefined> {
    if (!this.#data.has(name)) this.#data.set(name, await readLocale(name, { root: this.#root }));
    return this.#data.get(name);
  }
}

/**
 * Data of another format can abort every program. Each file starts with a magic number and its number of items, which must be those of
 * the image's own C.UTF-8. Only LC_CTYPE has a variable number of items.
 */
async function canLoad(imageRoot: string | undefined, data: LocaleData): Promise<boolean> {
  if (imageRoot === undefined) return true;
  const sample = await readLocale("C.UTF-8", { root: imageRoot });
  return data.entries().every(([file, content]) => {
    const length = file === "LC_CTYPE" ? 4 : 8;
    return sample?.get(file)?.subarray(0, length).equals(content.subarray(0, length)) === true;
  });
}

function isEqual(data: LocaleData, other: LocaleData | undefined): boolean {
  return data.entries().every(([file, content]) => other?.get(file)?.equals(content) === true);
}

/** Most locales have the same 2.5 MiB of sorting rules, so a repeated file becomes a link. */
function dataFiles(locales: ReadonlyMap<string, LocaleData>): ContributedFile[] {
  const files = [...locales].flatMap(([name, data]) =>
    [...data].map(([file, content]) => ({ path: join(localeDirectory, name, file), content })),
  );
  return files.map((file) => {
    const first = files.find(({ content }) => content.equals(file.content)) ?? file;
    return first === file
      ? file
      : { path: file.path, content: "", link: relative(dirname(file.path), first.path) };
  });
}

function selectingFiles(variables: ReadonlyMap<string, string>): ContributedFile[] {
  return [
    { path: "/etc/locale.conf", content: [...variables].map((entry) => `${entry.join("=")}\n`).join("") },
    { path: "/etc/default/locale", content: "", link: "../locale.conf" },
  ];
}
