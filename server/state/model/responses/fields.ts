import { z } from "zod";
import type { Ipv4 } from "../../../base/lib/ipv4.ts";
import type { Ipv6 } from "../../../base/lib/ipv6.ts";
import type { Mac } from "../../../base/lib/mac.ts";
import type { Uuid } from "../machine-identity.ts";

// Each API response is defined once, by a schema in this folder; its type and its OpenAPI description are derived from the schema. Code
// outside the routes should import only the types, because building the schemas slows down startup.

export const list = <Item extends z.ZodType>(item: Item) => z.array(item).readonly();

/** Returns the schema of a list of objects with these fields. */
export const rows = <Shape extends z.ZodRawShape>(shape: Shape) => list(z.strictObject(shape));

/** Returns an object schema that is a component of the OpenAPI document, and a named type in generated clients. */
export const named = <Shape extends z.ZodRawShape>(id: string, description: string, shape: Shape) =>
  z.strictObject(shape).meta({ id, description });

export const text = z.string();
export const texts = list(text);
export const number = z.number();
export const flag = z.boolean();
export const optionalText = text.exactOptional();
export const optionalTexts = texts.exactOptional();
export const optionalNumber = number.exactOptional();
export const optionalFlag = flag.exactOptional();
export const dryRun = flag.describe("True if this was a dry run, which changed nothing.");

export function branded<T extends string>(schema: z.ZodType<string>): z.ZodType<T> {
  return schema as z.ZodType<T>;
}

export const mac = branded<Mac>(z.mac());
export const ipv4 = branded<Ipv4>(z.ipv4());
export const ipv6 = branded<Ipv6>(z.ipv6());
export const uuid = branded<Uuid>(z.guid());
