import type { Settings } from "../model/settings/settings.ts";

/** Values that thousands of nodes have in common, kept once. */
export class SharedValues {
  readonly #texts = new Map<string, string>();
  /** By their values with commas between: no group's name has one. */
  readonly #lists = new Map<string, readonly string[]>();
  readonly #parsed = new Map<string, readonly string[]>();

  readonly #settings = new Map<string, Settings>();

  text(value: string): string {
    const known = this.#texts.get(value);
    if (known === undefined) this.#texts.set(value, value);
    return known ?? value;
  }

  list(values: readonly string[]): readonly string[] {
    const key = values.join(",");
    const known = this.#lists.get(key);
    if (known === undefined) this.#lists.set(key, values);
    return known ?? values;
  }

  settings(json: string): Settings {
    let settings = this.#settings.get(json);
    if (settings === undefined) this.#settings.set(json, (settings = JSON.parse(json) as Settings));
    return settings;
  }

  /** `json`: string[] */
  parsed(json: string): readonly string[] {
    let list = this.#parsed.get(json);
    if (list === undefined) this.#parsed.set(json, (list = JSON.parse(json) as string[]));
    return list;
  }
}
