import { readFileSync } from "node:fs";
import { release } from "node:os";
import { decodeLeniently } from "../../base/lib/decode-text.ts";
import { AppError, errnoOf, messageOf, orUndefined } from "../../base/lib/errors.ts";
import { createImageCatalog } from "../../nodes/image/versions.ts";
import type { Config } from "../../state/config/config.ts";
import { parseConfigYaml } from "../../state/config/syntax.ts";
import { imageArchitectures } from "../../state/model/image-architecture.ts";
import { referenceOf } from "../../state/model/image.ts";
import { collectHeadFiles } from "../../state/store/backups/collect.ts";
import { bulkDirectories, sitePlaces } from "../../state/store/head-files.ts";
import { secretsInArguments } from "./kernel-arguments.ts";
import { isPublicValue, mapTexts, secretKey } from "./public-fields.ts";
import { evidentSecretsIn, fragmentsOf, Redactor } from "./redactor.ts";
import { visitStoredValues } from "./stored-values.ts";
import { bytesOf, kindOf, type SiteEntry } from "../../state/model/site-files.ts";
import type { Before } from "../../state/store/history-text.ts";

/** `gap` is set if some secrets could not be read. The redactor cannot be trusted with logs then. */
export type KnownSecrets = { redactor: Redactor; gap: string | undefined };

/** Sorts the texts of the head into public ones and secrets. */
class Texts {
  readonly #public = new Set<string>();
  /** These count as secrets unless they are also public, as the name of a group in a template is. */
  readonly #suspected = new Set<string>();
  readonly #secret = new Set<string>();
  /** The absolute paths among the values. Each may be a file with a secret. */
  readonly paths = new Set<string>();

  addData(data: unknown, at: readonly string[], namesFiles: boolean): void {
    const add = (text: string, path: readonly string[]): string => {
      const key = path.at(-1) ?? "";
      if (namesFiles && text.startsWith("/")) this.paths.add(text);
      if (/^kernel_?arguments$/i.test(key) && isPublicValue(path, text))
        this.addContent(text, secretsInArguments);
      else if (isPublicValue(path, text)) this.#addPublic(text);
      else this.addContent(text);
      if (key === "reference" && isPublicValue(path, text)) this.addNames([text]);
      if (secretKey.test(key)) this.#secret.add(text);
      if (key === "base64") this.addContent(Buffer.from(text, "base64").toString());
      return text;
    };
    mapTexts(data, add, at);
  }

  /** Adds a value of the database. */
  addStored(data: unknown, at: readonly string[]): void {
    if (typeof data === "object" && at.join() === "site_files,value") this.#addSiteFile(data as SiteEntry);
    else if (typeof data === "object" && at.join() === "history,before") {
      const { siteFiles = [], ...inventory } = data as Before;
      for (const [, entry] of siteFiles) if (entry) this.#addSiteFile(entry);
      this.addData(inventory, at, false);
    } else this.addData(data, at, at[0] === "services");
  }

  /** An applied file counts like the same file on the head, so that the names of packages and partitions stay readable. */
  #addSiteFile(entry: SiteEntry): void {
    const isOpen =
      entry.private !== true && kindOf(entry.path) !== "template" && !entry.path.startsWith("slurmctld.d/");
    this.addContent(bytesOf(entry).toString(), isOpen ? evidentSecretsIn : fragmentsOf);
  }

  addContent(content: string, partsOf = fragmentsOf): void {
    for (const fragment of partsOf(content)) this.#suspected.add(fragment);
  }

  /** Adds names that every report needs. They stay visible although a private file, such as Slurm's last good state, has them too. */
  addNames(names: readonly string[]): void {
    for (const name of names) for (const part of [name, ...name.split("@")]) this.#public.add(part);
  }

  /** A public value can contain a secret, as a URL can contain a password. */
  #addPublic(text: string): void {
    if (this.#public.has(text)) return;
    this.#public.add(text);
    this.addContent(text, evidentSecretsIn);
  }

  redactor(): Redactor {
    const redactor = new Redactor();
    for (const secret of this.#suspected.difference(this.#public).union(this.#secret)) redactor.add(secret);
    return redactor;
  }
}

/**
 * Reads everything that may be a secret: each text in the configuration and the database that is not public, the images' kernel
 * arguments, the files that a backup holds, and those that the configuration and the HTTP services name. `config` is undefined if the
 * file is unusable.
 * @throws AppError if this user may not read them
 */
export async function readKnownSecrets(
  configFile: string,
  config: Config | undefined,
): Promise<KnownSecrets> {
  const texts = new Texts();
  const source = orUndefined(() => decodeLeniently(readFileSync(configFile), configFile)) ?? "";
  const { value, errors } = parseConfigYaml(source, configFile);
  texts.addData(value, [], true);
  // An error may quote a line that was not parsed.
  if (errors.length > 0) texts.addContent(source);
  if (config === undefined) return { redactor: texts.redactor(), gap: "the configuration is unusable" };
  let gap: string | undefined;
  try {
    visitStoredValues(config.stateDirectory, (data, path) => texts.addStored(data, path));
  } catch (error) {
    if (errnoOf(error) === "EACCES") throw needsRoot(config.stateDirectory);
    gap = `cannot read the database: ${messageOf(error)}`;
  }
  for (const image of createImageCatalog(config.imageStore).list()) {
    texts.addContent(image.kernelArguments.join(" "), secretsInArguments);
    texts.addNames([referenceOf(image), image.root, image.kernelVersion]);
  }
  texts.addNames([...imageArchitectures, release()]);
  const directories = new Set([
    config.stateDirectory,
    config.slurmDirectory,
    ...bulkDirectories(config).map(({ path }) => path),
  ]);
  const places = { ...sitePlaces(config, []), tlsFiles: [...texts.paths.difference(directories)] };
  const { files, omitted } = await collectHeadFiles(config, places);
  for (const { place, mode, content } of files) {
    if (content === undefined || place === "configuration") continue;
    // Every user can read such a file, as slurm.conf or a delivery list. Without its words, a report would be of little use.
    const isOpen = (place === "site" || place === "state") && (mode & 0o004) !== 0;
    texts.addContent(Buffer.from(content).toString(), isOpen ? evidentSecretsIn : fragmentsOf);
  }
  const forbidden = omitted.find(({ reason }) => reason.includes("EACCES"));
  if (forbidden !== undefined && process.getuid?.() !== 0) throw needsRoot(forbidden.path);
  const unread = omitted.find(({ reason }) => /^cannot be read|^some or all/.test(reason));
  return { redactor: texts.redactor(), gap: gap ?? (unread && `${unread.path}: ${unread.reason}`) };
}

function needsRoot(path: string): AppError {
  return new AppError("forbidden", `cannot read ${path}, so the report cannot be checked for its secrets`, {
    hint: "run the command with sudo",
  });
}
