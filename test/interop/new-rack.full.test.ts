import { test } from "node:test";
import { bootBySerial, bootBySwitchPort, rehearse } from "../support/inventory/new-rack.ts";

test("200 machines of a delivery list boot in random order and get their names", (t) =>
  bootBySerial(t, 200, 4));

test("200 machines on five switches boot in random order and get the names of their ports", (t) =>
  bootBySwitchPort(t, 5, 40));

test("a delivery list can be rehearsed against a sandbox head", rehearse);
