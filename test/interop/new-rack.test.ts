import { describe, it } from "node:test";
import { bootBySerial, bootBySwitchPort } from "../support/inventory/new-rack.ts";

describe("machines that boot in random order get their names", { concurrency: true }, () => {
  it("from a delivery list", (t) => bootBySerial(t, 6, 20));
  it("from their switch ports", (t) => bootBySwitchPort(t, 2, 3));
});
