import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { decodeYaml } from "../../../base/lib/decode-yaml.ts";
import type { Config } from "../../../state/config/config.ts";
import { parseConfigYaml } from "../../../state/config/syntax.ts";
import { testClusterSchema } from "../../../state/config/test-keys.ts";
import { throwIfInvalid } from "../../../state/inventory/file/read-cluster.ts";
import { exceptionsFile } from "../../../state/model/isolation.ts";

const schema = z.strictObject({ testCluster: testClusterSchema });

/** Returns what the project in `directory` allows its head, or undefined if it has no exceptions. @throws AppError */
export function readExceptions(directory: string): Config["testCluster"] | undefined {
  const file = join(directory, exceptionsFile);
  const { value, errors, positionOf } = parseConfigYaml(
    existsSync(file) ? decodeYaml(readFileSync(file), file) : "",
    file,
  );
  throwIfInvalid(file, errors);
  if (value === null || value === undefined) return undefined;
  const { data, error } = schema.safeParse(value);
  const issues = (error?.issues ?? []).map((issue) => {
    const path = issue.path.map(String);
    return { source: `${file}:${positionOf(path).line}`, path, message: issue.message };
  });
  throwIfInvalid(file, issues);
  return data?.testCluster;
}
