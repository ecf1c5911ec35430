import { test, type TestContext, type TestOptions } from "node:test";

/** True if the file runs with its long scenarios: under `scripts/test --full`, or for one of its subjects. */
export const fullRun = process.env["PROVISION_TEST_FULL"] === "1";

/** Declares a long scenario in a file that CI runs without it. */
export function longTest(name: string, options: TestOptions, body: (t: TestContext) => Promise<void>): void {
  if (fullRun) test(name, options, body);
}
