/** Makes a type deeply read-only, and removes `Removed` from all its values. Branded strings and bytes stay as they are. */
export type Immutable<T, Removed = never> = T extends Removed
  ? never
  : T extends string | Uint8Array
    ? T
    : { readonly [Key in keyof T]: Immutable<T[Key], Removed> };
