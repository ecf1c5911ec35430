import { test } from "node:test";
import { killUnderLoad } from "../support/dhcp/lease-durability.ts";

test("killed 20 times under load, the head keeps every lease it acknowledged", (t) => killUnderLoad(t, 20));
