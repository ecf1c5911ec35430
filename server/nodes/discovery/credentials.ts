import { readFile, stat } from "node:fs/promises";
import { parse } from "yaml";
import { z } from "zod";
import { decodeYaml } from "../../base/lib/decode-yaml.ts";
import { AppError, errnoOf, orUndefined } from "../../base/lib/errors.ts";

const password = z.string().min(8).max(255);

const communitySchema = z.strictObject({ community: z.string().min(1).max(255) });

const userSchema = z.strictObject({
  user: z.string().min(1).max(32),
  auth: z
    .string()
    .toLowerCase()
    .pipe(z.enum(["md5", "sha", "sha224", "sha256", "sha384", "sha512"]))
    .default("sha"),
  authPassword: password,
  // The library also has DES, but Node.js cannot run it.
  privacy: z
    .string()
    .toLowerCase()
    .pipe(z.enum(["aes", "aes256b", "aes256r"]))
    .default("aes"),
  privacyPassword: password.exactOptional(),
});

export type SnmpCredentials = z.output<typeof communitySchema> | z.output<typeof userSchema>;

const largestFile = 4096;

/** Reads the file with a switch's SNMP secrets. An error never quotes its content. @throws AppError */
export async function readCredentials(file: string): Promise<SnmpCredentials> {
  const fail = (reason: string): AppError => new AppError("invalid", `${file} ${reason}`);
  const unreadable = (error: unknown): never => {
    throw fail(errnoOf(error) === "ENOENT" ? "does not exist" : `cannot be read (${errnoOf(error)})`);
  };
  const status = await stat(file).catch(unreadable);
  if (!status.isFile() || status.size > largestFile)
    throw fail(`is not a file of at most ${largestFile} bytes`);
  if ((status.mode & 0o007) !== 0) throw fail("is accessible to every user; change its mode to 600");
  const text = decodeYaml(await readFile(file).catch(unreadable), file);
  // The failsafe schema keeps a password such as 00123456 text.
  const value: unknown = orUndefined(() => parse(text, { schema: "failsafe", logLevel: "error" }));
  const isUser = typeof value === "object" && value !== null && "user" in value;
  const result = (isUser ? userSchema : communitySchema).safeParse(value);
  if (result.success) return result.data;
  const [field] = result.error.issues[0]?.path ?? [];
  throw fail(
    field === undefined
      ? "must be YAML with the key community, or with user, auth, authPassword, privacy and privacyPassword"
      : `has no valid ${String(field)}${String(field).endsWith("Password") ? " of at least 8 characters" : ""}; see provision help discover`,
  );
}
