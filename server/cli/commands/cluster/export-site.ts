import { chmodSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { AppError } from "../../../base/lib/errors.ts";
import { listOrEmpty } from "../../../base/os/files.ts";
import type { SiteFilesResponse } from "../../../state/model/responses/changes.ts";
import { writeEntries } from "../../../state/site-files/tree.ts";
import { usageError } from "../../output/errors.ts";
import { checkOutput, writeOutput } from "../../output-file.ts";
import type { Run } from "../../run.ts";

/** Writes a site's directory that `apply` accepts. It never replaces a file. */
export function writeSite(
  run: Run,
  directory: string,
  cluster: string,
  { files, secret }: SiteFilesResponse,
  secrets: boolean,
): void {
  if (listOrEmpty(directory).some((name) => name !== ".git"))
    throw new AppError("conflict", `${directory} is not empty`, { hint: "export to a new directory" });
  // Applying a directory without these files would remove them.
  if (secret.length > 0 && !secrets)
    throw usageError("--secrets", `required because the site has secret files: ${secret.join(", ")}`);
  mkdirSync(directory, { recursive: true });
  const file = join(directory, "cluster.yaml");
  checkOutput(run, file);
  if (secrets) chmodSync(directory, 0o700);
  writeEntries(directory, files);
  // This comes last, so that an interrupted export cannot be applied.
  writeOutput(run, file, cluster, { isSecret: secrets });
}
