import type { TestEvent } from "node:test/reporters";
import { scaled } from "../support/general/time-limit.ts";

/** A test that fails often leaves a server or a timer behind, which would delay its report until the runner's limit. */
function endLingeringProcess(): void {
  console.error(`the tests have ended, but left these open: ${process.getActiveResourcesInfo().join(", ")}`);
  // Node prints the failures and the counts at this event.
  process.emit("beforeExit", 1);
  // The support modules remove their labs and namespaces at this signal.
  setTimeout(() => process.kill(process.pid, "SIGTERM"), 3000);
}

/**
 * A reporter that writes `passed failed skipped` for a whole run: tests, not the suites around them.
 * After a failure, it gives the process two minutes from the end of its last test to exit.
 */
export default async function* count(events: AsyncIterable<TestEvent>): AsyncGenerator<string> {
  const counts = { passed: 0, failed: 0, skipped: 0 };
  let running = 0;
  let hasFailed = false;
  let limit: NodeJS.Timeout | undefined;
  for await (const event of events) {
    if (event.type === "test:dequeue" && event.data.nesting === 0) {
      running += 1;
      clearTimeout(limit);
    }
    if (event.type !== "test:pass" && event.type !== "test:fail") continue;
    hasFailed ||= event.type === "test:fail";
    if (event.data.nesting === 0 && --running === 0 && hasFailed)
      limit = setTimeout(endLingeringProcess, scaled(120_000)).unref();
    if (event.data.details.type === "suite") continue;
    if (event.data.skip !== undefined || event.data.todo !== undefined) counts.skipped += 1;
    else if (event.type === "test:pass") counts.passed += 1;
    else counts.failed += 1;
  }
  yield `${counts.passed} ${counts.failed} ${counts.skipped}\n`;
}
