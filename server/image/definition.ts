import { accessSync, constants, readFileSync } from "node:fs";
import path from "node:path";
import { LineCounter, type Node, parseDocument } from "yaml";
import { z } from "zod";
import { AppError, errnoOf, messageOf, type ValidationError } from "../lib/errors.ts";
import { kernelArgumentError } from "../model/kernel-arguments.ts";

/** The contents of `image.yaml` in an image definition directory. */
export type ImageDefinition = {
  name: string;
  suite: string;
  components: readonly string[];
  architectures: readonly ImageArchitecture[];
  /** Seconds since 1970: no file of the image is younger. */
  sourceDateEpoch: number;
  variant: string;
  packages: readonly string[];
  packagesByArchitecture: Partial<Readonly<Record<ImageArchitecture, readonly string[]>>>;
  dpkgExclude: readonly string[];
  dpkgInclude: readonly string[];
  kernelArguments: readonly string[];
  /** The program that the initrd hands over to; it must be in the finished tree. */
  init: string;
  /** One of the two: what the initrd is made of, or the image whose kernel, modules and initrd are taken as they are. */
  dracut?: InitrdContents;
  kernelOf?: string;
};

export type InitrdContents = { modules: readonly string[]; drivers: readonly string[] };

/** systemd's, where a definition does not say another. */
export const systemdInit = "/usr/lib/systemd/systemd";

export type ImageArchitecture = "amd64" | "arm64";

/** File names of a definition's directory. */
export const definitionFile = "image.yaml";
export const customizeScript = "customize.sh";

/** All of these end up as arguments of programs, most of them in lists separated by commas or spaces. */
const word = (pattern: RegExp, what: string) => z.string().regex(pattern, `expected ${what}`);
export const kernelArgument = z.string().superRefine((text, context) => {
  const message = kernelArgumentError(text);
  if (message !== undefined) context.addIssue({ code: "custom", message });
});
const debianPackage = word(/^[a-z0-9][a-z0-9+.-]+(?::[a-z0-9]+)?$/, "a Debian package name");
const pathPattern = word(/^\/[^\s,'"\\]*$/, "an absolute path pattern");
export const initrdName = word(
  /^[A-Za-z0-9][A-Za-z0-9_.+-]*$/,
  "the name of a dracut module or kernel driver",
);
export const suiteName = word(/^[a-z][a-z0-9-]*$/, "the name of a Debian suite or component");
const architecture = z.enum(["amd64", "arm64"]);

export const imageName = word(
  /^[a-z0-9](?:[a-z0-9.-]{0,61}[a-z0-9])?$/,
  "an image name of lower-case letters, digits, dots and hyphens",
);

const fields = z.strictObject({
  name: imageName,
  suite: suiteName,
  components: z.array(suiteName).min(1),
  architectures: z.array(architecture).min(1),
  sourceDateEpoch: z.int().nonnegative(),
  variant: z.enum([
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
  packages: z.array(debianPackage),
  packagesByArchitecture: z.partialRecord(architecture, z.array(debianPackage)).default({}),
  dpkgExclude: z.array(pathPattern).default([]),
  dpkgInclude: z.array(pathPattern).default([]),
  kernelArguments: z.array(kernelArgument).default([]),
  init: word(/^(?:\/(?!\.\.?(?:\/|$))[^\s/]+)+$/, "the absolute path of a program").default(systemdInit),
  dracut: z
    .strictObject({ modules: z.array(initrdName).min(1), drivers: z.array(initrdName) })
    .exactOptional(),
  kernelOf: imageName.exactOptional(),
});

const schema = fields.superRefine(({ name, dracut, kernelOf }, context) => {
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
    return readFileSync(file, "utf8");
  } catch (error) {
    const missing = errnoOf(error) === "ENOENT" || errnoOf(error) === "ENOTDIR";
    throw new AppError(missing ? "not-found" : "environment", `cannot read ${file}: ${messageOf(error)}`, {
      hint: `check that the image definition is a directory that contains ${definitionFile}`,
      cause: error,
    });
  }
}

/** Reads an image definition directory. Throws one error that lists every validation error. */
export function readDefinition(directory: string): ImageDefinition {
  const file = path.join(directory, definitionFile);
  const text = readDefinitionText(directory);
  const definition = parseDefinition(text, file);
  const script = path.join(directory, customizeScript);
  try {
    accessSync(script, constants.X_OK);
  } catch (error) {
    throw invalid(file, [{ path: [script], message: `must exist and be executable: ${messageOf(error)}` }]);
  }
  return definition;
}

/** Parses the text of `image.yaml`. `file` is used in error messages. */
export function parseDefinition(text: string, file: string): ImageDefinition {
  return parseDefinitionWith(schema, text, file);
}

/** Parses `image.yaml` with a schema. Throws one error that lists every validation error with its line. */
export function parseDefinitionWith<Value>(shape: z.ZodType<Value>, text: string, file: string): Value {
  const lines = new LineCounter();
  const document = parseDocument(text, { lineCounter: lines });
  const at = (offset: number | undefined): string => {
    return offset === undefined ? file : `${file}:${lines.linePos(offset).line}`;
  };
  if (document.errors.length > 0) {
    throw invalid(
      file,
      document.errors.map((error) => ({
        source: at(error.pos[0]),
        path: [],
        message: error.message.split("\n")[0] ?? error.message,
      })),
    );
  }
  let value: unknown;
  try {
    value = document.toJS();
  } catch (error) {
    // An alias without an anchor, or too many aliases.
    throw invalid(file, [{ source: file, path: [], message: messageOf(error) }]);
  }
  const result = shape.safeParse(value ?? {});
  if (result.success) return result.data;
  const offsetOf = (keys: readonly PropertyKey[]): number | undefined => {
    // What is missing has no line of its own: take that of what should hold it.
    for (let length = keys.length; length > 0; length -= 1) {
      const node = document.getIn(keys.slice(0, length), true) as Node | undefined;
      if (node?.range !== undefined && node.range !== null) return node.range[0];
    }
    return undefined;
  };
  const faults = result.error.issues.flatMap((issue) => {
    // One issue may stand for several unknown keys.
    const paths =
      issue.code === "unrecognized_keys" ? issue.keys.map((key) => [...issue.path, key]) : [issue.path];
    return paths.map((keys) => ({
      path: [`${at(offsetOf(keys))} ${keyPath(keys)}`],
      message: issue.code === "unrecognized_keys" ? "unknown key" : issue.message,
    }));
  });
  throw invalid(file, faults);
}

function invalid(file: string, faults: readonly ValidationError[]): AppError {
  return new AppError("invalid", `${file} is not a valid image definition`, { faults });
}

/** `packages[3]`, `dracut.modules` */
function keyPath(keys: readonly PropertyKey[]): string {
  return keys
    .map((key, index) => (typeof key === "number" ? `[${key}]` : `${index === 0 ? "" : "."}${String(key)}`))
    .join("");
}
