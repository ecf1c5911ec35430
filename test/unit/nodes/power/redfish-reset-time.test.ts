import assert from "node:assert/strict";
import { test } from "node:test";
import { resetAgoMs } from "../../../../server/nodes/power/redfish/reset-time.ts";
import type { RedfishSession } from "../../../../server/nodes/power/redfish/session.ts";

const manager = "/redfish/v1/Managers/1";

function read(LastResetTime: unknown, DateTime: unknown, more = {}): Promise<number | undefined> {
  const get = async (path: string) => ({ body: path === manager ? { DateTime, ...more } : {} });
  const system = { LastResetTime, Links: { ManagedBy: [{ "@odata.id": manager }] } };
  return resetAgoMs(system, { get } as unknown as RedfishSession);
}

test("the age of a reset comes from the BMC's own clock, and only if that agrees with the head's", async (t) => {
  t.mock.timers.enable({ apis: ["Date"], now: Date.parse("2026-03-01T12:00:00Z") });
  assert.equal(await read("2026-03-01T06:50:00-05:00", "2026-03-01T12:00:30+00:00"), 630_000);
  for (const bmcNow of ["2026-03-01T14:00:00Z", "1970-01-01T00:10:00Z", "2026-03-01T12:00:00", undefined])
    assert.equal(await read("2026-03-01T11:50:00Z", bmcNow), undefined, bmcNow);
  for (const reset of ["0000-00-00T00:00:00+00:00", "2026-03-01T11:50:00", "", null, 5])
    assert.equal(await read(reset, "2026-03-01T12:00:00Z"), undefined, String(reset));
});

test("a restart of OpenBMC is not taken for a reset of its host", async (t) => {
  const now = "2026-03-01T12:00:00Z";
  t.mock.timers.enable({ apis: ["Date"], now: Date.parse(now) });
  const after = (bmc: object, LastResetTime?: string) =>
    read("2026-03-01T11:50:00Z", now, { ...bmc, LastResetTime });
  for (const bmc of [{ Name: "OpenBmc Manager" }, { Name: "BMC", Oem: { OpenBmc: {} } }]) {
    assert.equal(await after(bmc, "2026-03-01T11:48:30Z"), undefined);
    assert.equal(await after(bmc), undefined);
    assert.equal(await after(bmc, "2026-02-01T00:00:00Z"), 600_000);
  }
  assert.equal(await after({ Name: "Manager" }, "2026-03-01T11:48:30Z"), 600_000);
});
