import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import type { TestContext } from "node:test";
import { type Core, openCore } from "../../../server/wiring/core.ts";
import { loadConfig } from "../../../server/state/config/load.ts";
import { AppError } from "../../../server/base/lib/errors.ts";
import { silentLog } from "../../../server/base/lib/log.ts";
import { headDirectory } from "../../unit/cli/fake-head.ts";
import { provisionOrThrow } from "../../unit/cli/in-process.ts";

export type OfflineHead = {
  directory: string;
  config: string;
  state: string;
  database: string;
  /** Runs a command in this process. Rejects with its error. */
  run: (...words: string[]) => ReturnType<typeof provisionOrThrow>;
  json: <T>(...words: string[]) => Promise<T>;
  /** Returns the message, the errors and the hint with which a command fails. */
  failure: (...words: string[]) => Promise<string>;
  nodeNames: () => Promise<string[]>;
  withCore: <T>(use: (core: Core) => Promise<T> | T) => Promise<T>;
  /** Writes a file in `directory` and returns its path. */
  write: (name: string, content: string | Uint8Array) => string;
};

/** Returns a configured head that is not running, so that each command opens its database. Its subnet is 10.9.0.0/24. */
export function offlineHead(t: TestContext): OfflineHead {
  const { directory, config } = headDirectory(t);
  const run: OfflineHead["run"] = (...words) => provisionOrThrow([...words, "--config", config]);
  const json = async <T>(...words: string[]): Promise<T> =>
    JSON.parse((await run(...words, "--json")).stdout) as T;
  return {
    directory,
    config,
    state: join(directory, "state"),
    database: join(directory, "state/provision.db"),
    run,
    json,
    failure: async (...words) => {
      const error = await run(...words).catch((thrown: unknown) => thrown);
      if (!(error instanceof AppError))
        throw new Error(`${words.join(" ")} gave no AppError`, { cause: error });
      return [error.message, ...error.errors.map(({ message }) => message), error.hint].join("\n");
    },
    nodeNames: async () =>
      (await json<{ nodes: { name: string }[] }>("list-nodes")).nodes.map(({ name }) => name),
    withCore: async (use) => {
      const core = await openCore(loadConfig(config), { log: silentLog });
      try {
        return await use(core);
      } finally {
        await core.close();
      }
    },
    write: (name, content) => {
      writeFileSync(join(directory, name), content);
      return join(directory, name);
    },
  };
}

/** Runs SQL on a closed database. */
export function editDatabase(file: string, sql: string): void {
  using database = new DatabaseSync(file);
  database.exec(sql);
}
