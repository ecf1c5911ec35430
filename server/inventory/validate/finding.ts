export type Report = (path: readonly string[], message: string) => void;

/** Entries of a section that may be absent. */
export function entriesOf<T>(section: Readonly<Record<string, T>> | undefined): [string, T][] {
  return Object.entries(section ?? {});
}

/** The values that come more than once, each once. */
export function repeated(values: readonly string[]): Set<string> {
  return new Set(values.filter((value, index) => values.indexOf(value) !== index));
}
