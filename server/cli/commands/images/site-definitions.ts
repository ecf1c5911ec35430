import { existsSync } from "node:fs";
import { AppError } from "../../../base/lib/errors.ts";
import { type SiteDefinitions, siteDefinitions } from "../../../nodes/image/find-definition.ts";
import { kindOf, type SiteEntry } from "../../../state/model/site-files.ts";
import { unpackDefinitions } from "../../../state/site-files/tree.ts";
import { databaseFile } from "../../../state/store/state-files.ts";
import { headListens } from "../../client.ts";
import type { Run } from "../../run.ts";
import { siteConfigFile } from "./image-store.ts";

/** Provides the applied image definitions as files, and the directory of those beside the configuration file. */
export async function openSiteDefinitions(run: Run): Promise<{ directories: SiteDefinitions } & Disposable> {
  const siteDirectory = siteDefinitions(siteConfigFile(run));
  const entries = await appliedEntries(run);
  const applied = entries.length === 0 ? undefined : unpackDefinitions(entries);
  return {
    directories: { siteDirectory, appliedDirectory: applied?.path },
    [Symbol.dispose]: () => applied?.[Symbol.dispose](),
  };
}

async function appliedEntries(run: Run): Promise<SiteEntry[]> {
  // Images can also be built on a machine without a head.
  if (run.remote() !== undefined || !existsSync(run.configFile())) return [];
  const { stateDirectory, socket } = run.config();
  try {
    if (!existsSync(databaseFile(stateDirectory)) && !(await headListens(socket))) return [];
    const { files, outranked } = await run.head((head) => head.call("GET /api/v1/cluster/files"));
    // A definition can use a shared file such as ../keys/site.asc, so only the file that makes a directory a definition is left out.
    const hidden = new Set(outranked.filter((path) => path.endsWith("/image.yaml")));
    return files.filter(({ path }) => kindOf(path) === "image" && !hidden.has(path));
  } catch (error) {
    // A build needs no working head, and a dry run needs no privileges.
    if (!(error instanceof AppError)) throw error;
    run.terminal.err(`provision: warning: the applied image definitions are ignored: ${error.message}`);
    return [];
  }
}
