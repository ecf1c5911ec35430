import assert from "node:assert/strict";
import { test } from "node:test";
import { RedfishMock, refusal } from "../../../support/hardware/redfish-mock.ts";
import { headWith } from "./power-fixture.ts";

test("a recording of a BMC has no secret, and gives the same inventory when it is replayed", async (t) => {
  const [real, replay] = [new RedfishMock(), new RedfishMock()];
  Object.assign(real.resources.settings ?? {}, { IscsiChapSecret: "hunter2" });
  real.intercept = (route) => (route.endsWith("/Entries") ? refusal(403, "Base.1.0.Forbidden") : undefined);
  const { core } = await headWith(t, real, replay);
  const [n1 = assert.fail(), n2 = assert.fail()] = core.directory.nodes();
  const { inventory, recording } = await core.useCases.power.recordInventory(n1);
  const text = JSON.stringify(recording);
  assert.doesNotMatch(text, /hunter2|pa55|Sessions\//);
  assert.equal(inventory.firmware?.length, 3);
  assert.match(inventory.errors.log ?? "", /HTTP 403/);
  replay.recording = JSON.parse(text) as typeof recording;
  assert.deepEqual(await core.useCases.power.recordInventory(n2), { inventory, recording });
});
