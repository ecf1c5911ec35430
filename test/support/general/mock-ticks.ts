import type { TestContext } from "node:test";

/** Mocks `setTimeout` and `performance.now`, which starts at 0. The returned function lets time pass, and each timer sees its own time. */
export function mockTicks(t: TestContext): (ms: number) => void {
  t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
  t.mock.method(performance, "now", () => Date.now());
  return (ms) => {
    for (let passed = 0; passed < ms; passed += 1) t.mock.timers.tick(1);
  };
}
