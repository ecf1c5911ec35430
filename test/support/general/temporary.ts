import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";

/** A directory for one test, gone after it. */
export function temporaryDirectory(context: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), "provision-test-"));
  const remove = (): void => rmSync(directory, { recursive: true, force: true });
  context.after(() => {
    try {
      remove();
    } catch {
      // A server still writes here. Throwing would skip the later hook that stops it, and the test would never end.
      process.once("exit", remove);
    }
  });
  return directory;
}
