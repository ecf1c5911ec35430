import { readFileSync } from "node:fs";
import { decodeText } from "../lib/decode-text.ts";
import { AppError, errnoOf, messageOf, type ValidationError } from "../lib/errors.ts";
import { parsePlacedYaml } from "../lib/placed-yaml.ts";
import type { Config } from "./config.ts";
import { checkConfig } from "./schema.ts";

/** Default path of the configuration file. */
export const defaultConfigFile = "/etc/provision/provision.yaml";

/** Reads and validates the head's configuration. @throws AppError("invalid") with the line and key of every error */
export function loadConfig(file: string): Config {
  return parseConfig(decodeText(readConfigFile(file), file, { exact: true }), file);
}

function readConfigFile(file: string): Buffer {
  try {
    return readFileSync(file);
  } catch (error) {
    if (errnoOf(error) === "ENOENT") {
      throw new AppError("not-found", `the configuration file ${file} does not exist`, {
        hint: "provision init",
        cause: error,
      });
    }
    throw new AppError("environment", `cannot read ${file}: ${messageOf(error)}`, { cause: error });
  }
}

/** Parses and validates a configuration. `file` is the name used in error locations. */
export function parseConfig(text: string, file: string): Config {
  const { value, faults, positionOf } = parsePlacedYaml(text, file);
  if (faults.length > 0) throw invalid(file, faults);
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw invalid(file, [
      { source: `${file}:1`, path: [], message: "expected settings of the form `key: value`" },
    ]);
  }
  const checked = checkConfig(value);
  if ("value" in checked) return Object.freeze({ ...checked.value, file });
  const placed = checked.issues.map((issue) => ({
    ...positionOf(issue.path),
    ...issue,
  }));
  placed.sort((left, right) => left.offset - right.offset);
  throw invalid(
    file,
    placed.map(({ line, path, message }) => ({ source: `${file}:${line}`, path, message })),
  );
}

function invalid(file: string, faults: readonly ValidationError[]): AppError {
  return new AppError(
    "invalid",
    `${file} has ${faults.length === 1 ? "1 error" : `${faults.length} errors`}`,
    { faults },
  );
}
