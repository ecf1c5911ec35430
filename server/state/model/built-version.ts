import { z } from "zod";
import { isImageName, isTagName, isVersionName } from "./image-reference.ts";

/** The path on a standby's local socket at which a build offers its version to the active head. It is not part of the API. */
export const offerPath = "/standby/offer";

export const builtVersionSchema = z.object({
  name: z.string().refine(isImageName),
  version: z.string().refine(isVersionName),
  tag: z.string().refine(isTagName).optional(),
});

/** A version that was built on the standby, and the tag that it is to get. */
export type BuiltVersion = z.output<typeof builtVersionSchema>;
