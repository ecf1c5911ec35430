import { chmodSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { TestContext } from "node:test";
import { withSession } from "../../../../server/admin/install/changes.ts";
import type { Action, Conflict, Session } from "../../../../server/admin/install/session.ts";
import { SystemRoot } from "../../../../server/admin/install/system-root.ts";
import { describeTree } from "../../../support/general/file-tree.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

type RunOptions = { dryRun?: boolean; overwrite?: boolean };

/** A directory that stands for a head's file system. */
export class System {
  readonly directory: string;
  conflicts: Conflict[] = [];

  constructor(context: TestContext, files: Readonly<Record<string, string>> = {}) {
    this.directory = temporaryDirectory(context);
    for (const [path, content] of Object.entries(files)) this.write(path, content);
  }

  file(path: string): string {
    return join(this.directory, path);
  }

  write(path: string, content: string | Uint8Array, mode = 0o644): void {
    mkdirSync(dirname(this.file(path)), { recursive: true });
    writeFileSync(this.file(path), content);
    chmodSync(this.file(path), mode);
  }

  link(path: string, target: string): void {
    mkdirSync(dirname(this.file(path)), { recursive: true });
    symlinkSync(target, this.file(path));
  }

  read(path: string): string {
    return readFileSync(this.file(path), "utf8");
  }

  tree(): Record<string, string> {
    return describeTree(this.directory);
  }

  /** Runs one session, and returns its actions as `ACTION NAME`. */
  async run(use: (session: Session) => Promise<void> | void, options: RunOptions = {}): Promise<string[]> {
    const actions: Action[] = [];
    this.conflicts = [];
    await withSession(
      {
        root: new SystemRoot(this.directory),
        dryRun: options.dryRun ?? false,
        report: (action) => actions.push(action),
        mayOverwrite: async (conflict) => this.conflicts.push(conflict) > 0 && options.overwrite === true,
        signal: new AbortController().signal,
      },
      async (session) => use(session),
    );
    return actions.map(({ action, name }) => `${action} ${name}`);
  }
}
