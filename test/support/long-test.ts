import { test, type TestContext, type TestOptions } from "node:test";

/** True under `scripts/test --full`. */
export const fullRun = process.env["PROVISION_TEST_FULL"] === "1";

/** Declares a test for `--full` only, in a file whose lab the default run also uses. */
export function longTest(name: string, options: TestOptions, body: (t: TestContext) => Promise<void>): void {
  if (fullRun) test(name, options, body);
}
