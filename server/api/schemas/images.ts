import { z } from "zod";
import { imageArchitectures } from "../../model/image-architecture.ts";
import type * as answers from "../../model/responses.ts";
import { imageSystemSchema } from "../../model/image-system.ts";
import { schemaFor } from "../schema-for.ts";
import { flag, number, optionalNumber, optionalText, text, texts } from "./fields.ts";

export const imageSchema = schemaFor<answers.ImageResponse>("Image")(
  z.strictObject({
    name: text,
    version: text,
    architecture: z.enum(imageArchitectures),
    root: text,
    kernel: text,
    initrd: text,
    kernelVersion: text,
    kernelArguments: texts,
    builtAtMs: number,
    inputsDigest: text,
    current: flag,
    tags: texts,
    squashfs: optionalText,
    squashfsBytes: optionalNumber,
    source: optionalText,
    system: imageSystemSchema.exactOptional(),
    bytes: number,
    users: z.strictObject({ site: flag, groups: texts, nodes: texts, running: texts }),
  }),
);

export const imagesSchema = schemaFor<answers.ImagesResponse>()(
  z.strictObject({
    images: z.array(imageSchema),
    unreadable: z
      .array(z.strictObject({ name: text, version: text, tags: texts, message: text, hint: text }))
      .exactOptional(),
  }),
);

export const imageChangeSchema = schemaFor<answers.ImageChangeResponse>()(
  z.strictObject({ dryRun: flag, lines: texts, changed: texts, freedBytes: number }),
);
