import { test, type TestContext, type TestOptions } from "node:test";

/** True if the file runs with its long scenarios: as a long test, or for one of its subjects. */
export const fullRun = process.env["PROVISION_TEST_FULL"] === "1";

/** Declares a long scenario in a short file, which makes that file a long test too. */
export function longTest(name: string, options: TestOptions, body: (t: TestContext) => Promise<void>): void {
  if (fullRun) test(name, options, body);
}
