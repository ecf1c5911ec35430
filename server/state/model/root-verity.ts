import { z } from "zod";

/** The size of the data blocks and hash blocks of dm-verity. */
export const verityBlockBytes = 4096;

/** The values with which a node checks its root file, which is a squashfs followed by a dm-verity hash tree. */
export const rootVeritySchema = z.object({
  rootHash: z
    .string()
    .regex(/^[0-9a-f]{64}$/)
    .describe("The SHA-256 at the top of the hash tree"),
  dataBytes: z
    .int()
    .positive()
    .describe("The size of the squashfs, which is also the offset of the hash tree"),
});

export type RootVerity = z.output<typeof rootVeritySchema>;
