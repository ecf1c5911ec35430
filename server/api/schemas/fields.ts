import { z } from "zod";
import type { Ipv4 } from "../../lib/ipv4.ts";
import type { Ipv6 } from "../../lib/ipv6.ts";
import type { Mac } from "../../lib/mac.ts";
import { loaderKinds } from "../../model/arch.ts";
import type { Uuid } from "../../model/machine-identity.ts";
import { bootSteps } from "../../model/phase.ts";

// Field types that response schemas share. The fields themselves are documented on the types in model/.

export const text = z.string();
export const texts = z.array(text);
export const number = z.number();
export const flag = z.boolean();
export const optionalText = text.exactOptional();
export const optionalTexts = texts.exactOptional();
export const optionalNumber = number.exactOptional();
export const counters = z.record(text, number);
export const phase = z.enum(["new", ...bootSteps, "lost", "down", "failed", "local"]);
export const loader = z.enum(loaderKinds);

export function branded<T extends string>(schema: z.ZodType<string>): z.ZodType<T> {
  return schema as z.ZodType<T>;
}

export const mac = branded<Mac>(z.mac());
export const ipv4 = branded<Ipv4>(z.ipv4());
export const ipv6 = branded<Ipv6>(z.ipv6());
export const uuid = branded<Uuid>(z.guid());

export const reason = z
  .object({ code: text })
  .catchall(text)
  .describe("Identifies the error for programs. The other fields are the values in its message.");
