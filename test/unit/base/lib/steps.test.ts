import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { atOnce, inSlices, mapInSteps, type Steps } from "../../../../server/base/lib/steps.ts";

function* squares(count: number): Steps<number> {
  const made = yield* mapInSteps(Array(count).keys(), (value, at) => value * at);
  return made.reduce((sum, value) => sum + value, 0);
}

describe("work in steps", () => {
  it("comes to the same, at once and in slices", async () => {
    assert.equal(atOnce(squares(5)), 30);
    assert.equal(await inSlices(squares(5)), 30);
    assert.equal(atOnce(squares(0)), 0);
  });

  it("lets others have their turns, however long it is", async () => {
    let turns = 0;
    let isDone = false;
    const others = (): void => {
      turns += 1;
      if (!isDone) setImmediate(others);
    };
    setImmediate(others);
    // A step of 5 ms is a slice of its own.
    const busy = mapInSteps(Array(10).keys(), () => {
      const untilMs = performance.now() + 5;
      while (performance.now() < untilMs);
    });
    await inSlices(busy);
    isDone = true;
    assert.ok(turns >= 10, `${turns} turns`);
  });

  it("tells what goes wrong in a step", async () => {
    const broken = (): Steps<unknown> =>
      mapInSteps([1], () => {
        throw new Error("in a step");
      });
    assert.throws(() => atOnce(broken()), /in a step/);
    await assert.rejects(inSlices(broken()), /in a step/);
  });
});
