import { accessSync, constants, readFileSync } from "node:fs";
import path from "node:path";
import { z } from "zod";
import { decodeYaml } from "../../base/lib/decode-yaml.ts";
import { described, optional } from "../../base/lib/described.ts";
import { AppError, errnoOf, formatError, messageOf, type ValidationError } from "../../base/lib/errors.ts";
import type { Immutable } from "../../base/lib/immutable.ts";
import { parsePlacedYaml } from "../../base/lib/placed-yaml.ts";
import { checkedBy, plainMessages } from "../../base/lib/schema-messages.ts";
import { listSyntax } from "../../base/lib/list-syntax.ts";
import { imageArchitectures } from "../../state/model/image-architecture.ts";
import { kernelArgumentSyntax } from "../../state/model/kernel-argument-list.ts";
import { kernelArgumentError } from "../../state/model/kernel-arguments.ts";

/** The contents of `image.yaml` in an image definition directory. */
export type ImageDefinition = Immutable<z.output<typeof definitionSchema>>;

/** systemd's, where a definition does not say another. */
export const systemdInit = "/usr/lib/systemd/systemd";

/** File names of a definition's directory. */
export const definitionFile = "image.yaml";
export const customizeScript = "customize.sh";

/** All of these end up as arguments of programs, most of them in lists separated by commas or spaces. */
const word = (pattern: RegExp, what: string) => z.string().regex(pattern, `expected ${what}`);
const kernelArgument = checkedBy(z.string(), kernelArgumentError);
export const kernelArguments = z.array(kernelArgument).register(listSyntax, kernelArgumentSyntax).default([]);
const debianPackage = word(/^[a-z0-9][a-z0-9+.-]+(?::[a-z0-9]+)?$/, "a Debian package name");
const pathPattern = word(/^\/[^\s,'"\\]*$/, "an absolute path pattern");
export const initrdName = word(
  /^[A-Za-z0-9][A-Za-z0-9_.+-]*$/,
  "the name of a dracut module or kernel driver",
);
export const suiteName = word(/^[a-z][a-z0-9-]*$/, "the name of a Debian suite or component");
const architecture = z.enum(imageArchitectures);

export const imageName = word(
  /^[a-z0-9](?:[a-z0-9.-]{0,61}[a-z0-9])?$/,
  "an image name of up to 63 lower-case letters, digits, dots and hyphens",
);

const fields = z.strictObject({
  name: described(imageName.clone(), "The name of the image."),
  suite: described(suiteName.clone(), "The Debian suite from which the image is built, such as `trixie`."),
  components: described(z.array(suiteName).min(1), "The components of the Debian mirror, such as `main`."),
  architectures: described(
    z.array(architecture).min(1),
    "The architectures for which the image can be built.",
  ),
  sourceDateEpoch: described(
    z.int().nonnegative(),
    "No file of the image is newer than this time, in seconds since 1970.",
  ),
  variant: described(
    z.enum([
      "extract",
      "custom",
      "essential",
      "apt",
      "required",
      "minbase",
      "important",
      "debootstrap",
      "standard",
    ]),
    "The set of packages with which mmdebstrap starts.",
  ),
  packages: described(z.array(debianPackage), "The Debian packages to install."),
  packagesByArchitecture: described(
    z.partialRecord(architecture, z.array(debianPackage)).default({}),
    "More packages for one architecture.",
  ),
  dpkgExclude: described(z.array(pathPattern).default([]), "Patterns of the paths that are not installed."),
  dpkgInclude: described(
    z.array(pathPattern).default([]),
    "Patterns of the paths that are installed despite `dpkgExclude`.",
  ),
  kernelArguments: described(kernelArguments.clone(), "Kernel arguments for all nodes that boot the image."),
  init: described(
    word(/^(?:\/(?!\.\.?(?:\/|$))[^\s/]+)+$/, "the absolute path of a program").default(systemdInit),
    "The program that the initrd starts. It must be in the finished tree.",
  ),
  dracut: optional(
    z.strictObject({
      modules: described(z.array(initrdName).min(1), "The dracut modules."),
      drivers: described(z.array(initrdName), "The kernel drivers."),
    }),
    "The contents of the initrd. Set this or `kernelOf`.",
  ),
  kernelOf: optional(imageName, "The image whose kernel and initrd are reused."),
});

export const definitionSchema = fields.superRefine(({ name, dracut, kernelOf }, context) => {
  if ((dracut === undefined) === (kernelOf === undefined)) {
    const message =
      "set exactly one of dracut (the contents of the initrd) and kernelOf (an image whose kernel and initrd are reused)";
    context.addIssue({ code: "custom", path: ["dracut"], message });
  }
  if (kernelOf === name) {
    context.addIssue({
      code: "custom",
      path: ["kernelOf"],
      message: "an image cannot reuse its own kernel; specify another image",
    });
  }
});

/** Returns the text of `image.yaml` in a definition directory. */
export function readDefinitionText(directory: string): string {
  const file = path.join(directory, definitionFile);
  try {
    return decodeYaml(readFileSync(file), file);
  } catch (error) {
    if (error instanceof AppError) throw error;
    const missing = errnoOf(error) === "ENOENT" || errnoOf(error) === "ENOTDIR";
    throw new AppError(missing ? "not-found" : "environment", `cannot read ${file}: ${messageOf(error)}`, {
      hint: `check that the image definition is a directory that contains ${definitionFile}`,
      cause: error,
    });
  }
}

/** Receives a message about text that is valid, but can be read in two ways. */
export type Warn = ((message: string) => void) | undefined;

/** Reads an image definition directory. Throws one error that lists every validation error. */
export function readDefinition(directory: string, warn?: Warn): ImageDefinition {
  const file = path.join(directory, definitionFile);
  const text = readDefinitionText(directory);
  const definition = parseDefinition(text, file, warn);
  const script = path.join(directory, customizeScript);
  try {
    accessSync(script, constants.X_OK);
  } catch (error) {
    throw invalid(file, [{ path: [script], message: `must exist and be executable: ${messageOf(error)}` }]);
  }
  return definition;
}

/** Parses the text of `image.yaml`. `file` is used in error messages. */
export function parseDefinition(text: string, file: string, warn?: Warn): ImageDefinition {
  return parseDefinitionWith(definitionSchema, text, file, warn);
}

/** Parses `image.yaml` with a schema. Throws one error that lists every validation error with its line. */
export function parseDefinitionWith<Value>(
  shape: z.ZodType<Value>,
  text: string,
  file: string,
  warn: Warn,
): Value {
  const yaml = parsePlacedYaml(text, file, { schema: shape });
  if (yaml.errors.length > 0) throw invalid(file, yaml.errors);
  for (const comma of yaml.unclear) warn?.(formatError(comma));
  const result = shape.safeParse(yaml.value ?? {}, plainMessages);
  if (result.success) return result.data;
  // A missing key has the line of what should hold it, or none at the top level.
  const sourceOf = (keys: readonly PropertyKey[]): string =>
    Object.hasOwn(Object(yaml.value) as object, keys[0] ?? "")
      ? `${file}:${yaml.positionOf(keys.map(String)).line}`
      : file;
  const errors = result.error.issues.flatMap((issue) => {
    // One issue may stand for several unknown keys.
    const paths =
      issue.code === "unrecognized_keys" ? issue.keys.map((key) => [...issue.path, key]) : [issue.path];
    return paths.map((keys) => ({
      path: [`${sourceOf(keys)} ${keyPath(keys)}`],
      message: issue.code === "unrecognized_keys" ? "unknown key" : issue.message,
    }));
  });
  throw invalid(file, errors);
}

function invalid(file: string, errors: readonly ValidationError[]): AppError {
  return new AppError("invalid", `${file} is not a valid image definition`, { errors });
}

/** `packages[3]`, `dracut.modules` */
function keyPath(keys: readonly PropertyKey[]): string {
  return keys
    .map((key, index) => (typeof key === "number" ? `[${key}]` : `${index === 0 ? "" : "."}${String(key)}`))
    .join("");
}
