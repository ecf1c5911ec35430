import type { z } from "zod";

/** Reduces a type to its JSON structure: drops `readonly`, flattens intersections, and records which keys are optional. */
type Structure<T> = unknown extends T
  ? unknown
  : T extends string | number | boolean | null | undefined
    ? T
    : T extends readonly (infer Item)[]
      ? Structure<Item>[]
      : { -readonly [Key in keyof T]-?: Structure<T[Key]> } & { $optional: OptionalKeys<T> };

type OptionalKeys<T> = { [Key in keyof T]-?: object extends Pick<T, Key> ? Key : never }[keyof T];

type Same<A, B> = [Structure<A>, Structure<B>] extends [Structure<B>, Structure<A>] ? true : false;

/**
 * Ties a schema to a type: `schemaFor<Lease>("Lease")(z.strictObject({ ... }))`. It fails to compile if either has a field or a
 * variant that the other lacks. A `z.ZodType<T>` annotation alone would miss optional fields and extra ones.
 * With a `name`, the schema is a named component of the OpenAPI document, and a named type in generated clients.
 */
export function schemaFor<T>(
  name?: string,
): <Schema extends z.ZodType<T>>(
  schema: Schema & (Same<z.output<Schema>, T> extends true ? unknown : "the schema differs from the type"),
) => z.ZodType<T> {
  return (schema) => (name === undefined ? schema : schema.meta({ id: name }));
}
