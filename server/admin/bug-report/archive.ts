import { strToU8, zipSync } from "fflate";
import { stringify } from "yaml";
import { escapeControlsInLines } from "../../../common/escape-controls.ts";
import type { Redactor } from "./redactor.ts";

/** `data` is written as YAML or JSON, by the extension of the file's name. */
export type Content = { text: string } | { data: unknown } | { snmprec: string };

export type ArchiveListing = {
  files: { name: string; bytes: number; description: string }[];
  omitted: { name: string; reason: string }[];
};

/** The files of a bug report. Nothing enters it without passing the redactor. */
export class ReportArchive {
  readonly #redactor: Redactor;
  readonly #files = new Map<string, { bytes: Uint8Array; description: string }>();
  readonly #omitted: ArchiveListing["omitted"] = [];

  constructor(redactor: Redactor) {
    this.#redactor = redactor;
  }

  add(name: string, description: string, content: Content): void {
    this.#files.set(name, { bytes: strToU8(this.#render(name, content)), description });
  }

  omit(name: string, reason: string): void {
    this.#omitted.push({ name, reason: escapeControlsInLines(this.#redactor.redact(reason)) });
  }

  listing(): ArchiveListing {
    const files = Array.from(this.#files, ([name, { bytes, description }]) => ({
      name,
      bytes: bytes.length,
      description,
    }));
    return {
      files: files.sort((one, other) => one.name.localeCompare(other.name)),
      omitted: this.#omitted,
    };
  }

  /** Returns a ZIP file with one directory, whose CONTENTS.txt lists the other files. */
  zip(directory: string): Uint8Array {
    const { files, omitted } = this.listing();
    const contents = [
      ...files.map(({ name, description }) => `${name}: ${description}`),
      ...omitted.map(({ name, reason }) => `NOT INCLUDED: ${name}: ${reason}`),
      "",
      "(secret) and (secret-N) replace values that are or may be secret. Equal numbers stand for equal values.",
      "",
    ];
    const entries = Array.from(this.#files, ([name, { bytes }]) => [name, bytes] as const);
    const all = [["CONTENTS.txt", strToU8(contents.join("\n"))] as const, ...entries];
    return zipSync(Object.fromEntries(all.map(([name, bytes]) => [`${directory}/${name}`, bytes])));
  }

  #render(name: string, content: Content): string {
    if ("text" in content) return `${escapeControlsInLines(this.#redactor.redact(content.text)).trimEnd()}\n`;
    if ("snmprec" in content) return this.#redactSnmprec(content.snmprec);
    const data = this.#redactData(content.data);
    return name.endsWith(".yaml") ? stringify(data) : `${JSON.stringify(data, undefined, 2)}\n`;
  }

  #redactData(data: unknown): unknown {
    if (typeof data === "string")
      return data.startsWith("/redfish/") ? this.#redactor.redactName(data) : this.#redactor.redact(data);
    if (Array.isArray(data)) return data.map((item) => this.#redactData(item));
    if (typeof data !== "object" || data === null) return data;
    return Object.fromEntries(
      Object.entries(data).map(([key, value]) => [this.#redactor.redactName(key), this.#redactData(value)]),
    );
  }

  /** Only the texts can have a secret. Those in hexadecimal are decoded first, because they would all look like keys. */
  #redactSnmprec(lines: string): string {
    return lines.replaceAll(/^([\d.]+\|4(x?)\|)(.*)$/gm, (_, start: string, isHex: string, value: string) => {
      if (isHex === "") return start + this.#redactor.redact(value);
      const text = this.#redactor.redact(Buffer.from(value, "hex").toString("latin1"));
      return start + Buffer.from(text, "latin1").toString("hex");
    });
  }
}
