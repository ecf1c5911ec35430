import { lstatSync, readFileSync, writeFileSync } from "node:fs";
import { decodeYaml } from "../../base/lib/decode-yaml.ts";
import { AppError, errnoOf, messageOf, type ValidationError } from "../../base/lib/errors.ts";
import { newerFormatError } from "../../base/lib/newer-format.ts";
import { authorizedKeyError } from "../../base/lib/ssh-keys.ts";
import { parseConfigYaml } from "./syntax.ts";
import { checkConfig } from "./check.ts";
import type { Config } from "./config.ts";
import { migrateConfig, statesAccessCheck } from "./migrations.ts";
import { salvageConfig } from "./salvage.ts";
import { configVersion } from "./schema.ts";
import { witnessDirectoryIn, witnessError } from "./witness.ts";
import { withIsolation } from "./test-head.ts";

/** Returns the file whose existence says that this configuration has had a database, even if the state directory is gone. */
export function initializedMarker(configFile: string): string {
  return `${configFile}.initialized`;
}

export function markInitialized(configFile: string): void {
  const text =
    "This head has a database. If it is missing, Provision reports that instead of creating an empty one.\n";
  // Only the existence of the marker matters, so an existing file keeps its content.
  if (lstatSync(initializedMarker(configFile), { throwIfNoEntry: false }) === undefined)
    writeFileSync(initializedMarker(configFile), text, { mode: 0o644, flush: true });
}

/** Reads and validates the head's configuration. @throws AppError("invalid") with the line and key of every error */
export function loadConfig(file: string): Config {
  return parseConfigBytes(readConfigFile(file), file);
}

export function parseConfigBytes(bytes: Buffer, file: string): Config {
  return parseConfig(decodeYaml(bytes, file), file);
}

/** @throws AppError if the file is missing or is not text */
export function readConfigText(file: string): string {
  return decodeYaml(readConfigFile(file), file);
}

/**
 * Reads the configuration for a command that must work even if the file has errors. It then ignores the invalid keys and
 * returns the error too. @throws as `loadConfig` if the location of the database or the socket is in doubt
 */
export function loadUsableConfig(file: string): { config: Config; error?: AppError } {
  return parseUsableConfig(readConfigFile(file), file);
}

export function parseUsableConfig(bytes: Buffer, file: string): { config: Config; error?: AppError } {
  // Used as it is if the encoding is the error.
  let text = bytes.toString();
  try {
    text = decodeYaml(bytes, file);
    return { config: parseConfig(text, file) };
  } catch (error) {
    if (!(error instanceof AppError) || error.code !== "invalid") throw error;
    const salvaged = salvageConfig(text);
    if (salvaged === undefined) throw error;
    return { config: Object.freeze(withIsolation({ ...salvaged, file, salvaged: true }, text)), error };
  }
}

/** Returns the state directory if the file is the configuration of a witness. */
export function readWitnessDirectory(file: string): string | undefined {
  return witnessDirectoryIn(parseConfigYaml(readConfigFile(file).toString(), file).value);
}

export function readConfigFile(file: string): Buffer {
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
  const { value, errors, unclear, positionOf } = parseConfigYaml(text, file);
  if (errors.length > 0) throw invalid(file, errors);
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw invalid(file, [
      { source: `${file}:1`, path: [], message: "expected settings of the form `key: value`" },
    ]);
  }
  if (witnessDirectoryIn(value) !== undefined) throw witnessError(file);
  const { version } = value as { version?: unknown };
  if (typeof version === "number" && version > configVersion)
    throw newerFormatError(file, `version ${version}`);
  const migrated = migrateConfig(value);
  const checked = checkConfig(migrated.value);
  const withSource = (error: ValidationError): ValidationError => ({
    source: `${file}:${positionOf(error.path).line}`,
    ...error,
  });
  if ("value" in checked) {
    const keys = checked.value.authorizedKeys.flatMap((key, index) => {
      const [path, message] = [["authorizedKeys", String(index)], authorizedKeyError(key)];
      return message === undefined ? [] : [withSource({ path, message })];
    });
    const warnings = [...unclear, ...keys];
    const formerKeys = migrated.notes.map(withSource);
    const remarks = {
      ...(warnings.length > 0 && { warnings }),
      ...(formerKeys.length > 0 && { formerKeys }),
      ...(statesAccessCheck(value) && { statesAccessCheck: true as const }),
    };
    return Object.freeze(withIsolation({ ...checked.value, file, ...remarks }, text));
  }
  const inOrder = checked.issues.toSorted(
    (left, right) => positionOf(left.path).offset - positionOf(right.path).offset,
  );
  throw invalid(file, inOrder.map(withSource));
}

function invalid(file: string, errors: readonly ValidationError[]): AppError {
  return new AppError(
    "invalid",
    `${file} has ${errors.length === 1 ? "1 error" : `${errors.length} errors`}`,
    { errors },
  );
}
