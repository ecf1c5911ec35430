import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { createPowerDrivers } from "../../../../server/nodes/power/drivers.ts";
import type { BmcRecording } from "../../../../server/nodes/power/recording.ts";
import { powerTiming } from "../../../../server/nodes/power/timing.ts";
import type { BmcInventory, BmcPart } from "../../../../server/state/model/responses/bmc.ts";
import { nodeOf, ownNetwork } from "../../../support/dhcp/dhcp-scene.ts";
import { RedfishMock } from "../../../support/hardware/redfish-mock.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

type Tree = Record<string, object>;

const link = (path: string) => ({ "@odata.id": `/redfish/v1/${path}` });
const list = (...paths: string[]) => ({ Members: paths.map(link) });
const now = "2024-05-10T12:00:00Z";
const entry = (Severity: string | undefined, Message: string, more = {}) => ({
  Id: "1",
  Created: "2024-05-10T11:00:00Z",
  Severity,
  Message,
  ...more,
});

/** Returns the log services of a resource. A log without entries is listed, but its entries cannot be read. */
function logs(owner: string, services: Record<string, readonly object[] | undefined>): Tree {
  const tree: Tree = { [`${owner}/Logs`]: list(...Object.keys(services).map((id) => `${owner}/Logs/${id}`)) };
  for (const [id, Members] of Object.entries(services)) {
    tree[`${owner}/Logs/${id}`] = { DateTime: now, Entries: link(`${owner}/Logs/${id}/Entries`) };
    if (Members !== undefined) tree[`${owner}/Logs/${id}/Entries`] = { Members };
  }
  return tree;
}

function mockOf(host: object, tree: Tree = {}): RedfishMock {
  const all = { Systems: list("Systems/1"), Managers: list(), "Systems/1": { Id: "1", ...host }, ...tree };
  const recording: BmcRecording = {
    "/redfish/v1": { Systems: link("Systems"), Managers: link("Managers"), UpdateService: link("Updates") },
    ...Object.fromEntries(Object.entries(all).map(([path, body]) => [`/redfish/v1/${path}`, body])),
  };
  return Object.assign(new RedfishMock(), { recording });
}

async function read(
  t: TestContext,
  mock: RedfishMock,
  parts: readonly BmcPart[],
  { signal = t.signal, requestMs = 60_000 } = {},
): Promise<BmcInventory> {
  await mock.listen(t);
  const site = { file: "/nowhere", stateDirectory: temporaryDirectory(t), networks: [ownNetwork] } as const;
  const control = createPowerDrivers(site, { ...powerTiming, requestMs }).redfish.control({
    node: nodeOf("n1", "10.77.0.11", []),
    bmc: {
      address: "127.0.0.1",
      port: mock.port,
      user: "admin",
      password: RedfishMock.password,
      system: "1",
    },
    firmware: undefined,
    acceptCertificate: false,
    signal,
  });
  return (await control.inventory?.(parts)) ?? assert.fail();
}

const messages = ({ log = [] }: BmcInventory): string[] =>
  log.map(({ severity, message }) => `${severity} ${message}`).sort();

test("the health covers the host, its boards and its chassis, and subsystems only explain it", async (t) => {
  const Oem = { Acme: { Summary: { Network: { Status: { Health: "Warning" } } } } };
  const healthOf = async (host: object, tree?: Tree) => await read(t, mockOf(host, tree), ["health"]);
  assert.deepEqual((await healthOf({ Status: { Health: "OK" }, Oem })).health, { state: "ok", problems: [] });
  const host = { Bios: link("Bios"), Status: { Health: "OK", HealthRollup: "Warning" }, Oem };
  const { health } = await healthOf(
    { ...host, Links: { Chassis: [link("Chassis/Box")] } },
    {
      Systems: list("Systems/1", "Systems/GPUs"),
      "Systems/GPUs": {
        Id: "GPUs",
        Status: { Health: "Critical", Conditions: [{ Message: "GPU 3 is gone" }] },
      },
      "Chassis/Box": { Id: "Box", Status: { HealthRollup: "Warning" } },
    },
  );
  assert.deepEqual(health, {
    state: "critical",
    problems: ["system GPUs: GPU 3 is gone", "system 1: Network", "chassis Box"],
  });
  assert.deepEqual(await healthOf({ Status: { Health: null } }), {
    errors: { health: "the BMC does not report the health of the system" },
  });
});

test("without a rollup, the health includes the installed parts", async (t) => {
  const status = (Health: string, State = "Enabled") => ({ Status: { Health, State } });
  const tree = {
    Memory: list("Memory/0", "Memory/1", "Memory/2"),
    "Memory/0": { Id: "dimm0", ...status("Critical") },
    "Memory/1": { Id: "dimm1", ...status("OK") },
    "Memory/2": { Id: "dimm2", ...status("Critical", "Absent") },
    Storage: list("Storage/1"),
    "Storage/1": { Id: "1", Drives: [link("Drives/3")] },
    "Drives/3": { Id: "bay3", ...status("Warning") },
    "Chassis/Box": { ...status("OK"), ThermalSubsystem: link("Cooling"), Power: link("Power") },
    Cooling: { ...status("OK"), Fans: link("Fans") },
    Fans: list("Fans/4"),
    "Fans/4": { Id: "fan4", ...status("Critical") },
    Power: { PowerSupplies: [link("Power#/0"), { ...link("Power#/1"), Name: "PS2", ...status("Warning") }] },
  };
  const parts = { Memory: link("Memory"), Storage: link("Storage"), Processors: link("Missing") };
  const host = { ...parts, ...status("OK"), Links: { Chassis: [link("Chassis/Box")] } };
  const { health, errors } = await read(t, mockOf(host, tree), ["health"]);
  assert.deepEqual(health, {
    state: "critical",
    problems: ["Memory dimm0", "Fans fan4", "Drives bay3", "PowerSupplies PS2"],
  });
  assert.match(errors.health ?? "", /^[^;]*Missing \(HTTP 404\)[^;]*$/);
  assert.deepEqual(await read(t, mockOf({ ...parts, Status: { HealthRollup: "OK" } }, tree), ["health"]), {
    health: { state: "ok", problems: [] },
    errors: {},
  });
});

test("all hardware logs of a machine are read, and those about logins and the BMC itself are not", async (t) => {
  const login = [entry("Warning", "Login failed")];
  const mock = mockOf(
    { Bios: link("Bios"), LogServices: link("Systems/1/Logs") },
    {
      Systems: list("Systems/1", "Systems/GPUs"),
      "Systems/GPUs": { LogServices: link("Systems/GPUs/Logs") },
      Managers: list("Managers/BMC"),
      "Managers/BMC": { LogServices: link("Managers/BMC/Logs") },
      ...logs("Systems/1", {
        SEL: [entry("OK", "Log cleared")],
        Standard: [entry("Critical", "Fan 2 stopped"), entry("Critical", "Fixed", { Resolved: true })],
        AuditLog: login,
        Recorder: undefined,
      }),
      ...logs("Systems/GPUs", { EventLog: [entry("Warning", "GPU 1 is in recovery mode")] }),
      ...logs("Managers/BMC", { EventLog: [entry("Critical", "Inrush voltage")], Internal: login }),
    },
  );
  const inventory = await read(t, mock, ["log"]);
  assert.deepEqual(
    [messages(inventory), inventory.errors],
    [["critical Fan 2 stopped", "critical Inrush voltage", "warning GPU 1 is in recovery mode"], {}],
  );
});

test("a host does not get the errors of another host of its BMC", async (t) => {
  const from = (path: string) => entry("Critical", path, { Links: { OriginOfCondition: link(path) } });
  const mock = mockOf(
    { Bios: link("Bios") },
    {
      Systems: list("Systems/1", "Systems/10"),
      "Systems/10": {
        Bios: link("Bios"),
        Status: { Health: "Critical" },
        LogServices: link("Systems/10/Logs"),
      },
      ...logs("Systems/10", { SEL: [entry("Critical", "Not ours")] }),
      Managers: list("Managers/BMC"),
      "Managers/BMC": { LogServices: link("Managers/BMC/Logs") },
      ...logs("Managers/BMC", { SEL: [from("Systems/1/Memory/2"), from("Systems/10/Memory/2")] }),
    },
  );
  assert.deepEqual(messages(await read(t, mock, ["log"])), ["critical Systems/1/Memory/2"]);
});

test("entries without a severity are judged by their text, and what cannot be read or judged is reported", async (t) => {
  const flood = Array.from({ length: 150 }, () => entry("Warning", "Link down", { Created: now }));
  const mock = mockOf(
    { LogServices: link("Systems/1/Logs") },
    logs("Systems/1", {
      Log1: [
        entry(undefined, "Correctable ECC @DIMMB1", { Created: "2025-08-01T00:00:00Z" }),
        entry(undefined, "Uncorrectable ECC @DIMMB2"),
        entry(undefined, "Vendor event 17"),
        ...flood,
      ],
      SEL: undefined,
    }),
  );
  const { log = [], unratedEvents, errors } = await read(t, mock, ["log"]);
  assert.equal(log.length, 100);
  assert.deepEqual(
    log.slice(-2).map(({ severity, message, atMs }) => [severity, message, atMs !== undefined]),
    [
      ["critical", "Uncorrectable ECC @DIMMB2", true],
      // This entry is later than the BMC's clock, so its age is unknown.
      ["warning", "Correctable ECC @DIMMB1", false],
    ],
  );
  assert.equal(unratedEvents, 1);
  assert.match(errors.log ?? "", /SEL\/Entries \(HTTP 404\)/);
});

const firmware = (...items: [Id: string, Name: string, Version: string, more?: object][]): Tree => ({
  Updates: { FirmwareInventory: link("Firmware") },
  Firmware: list(...items.map(([id]) => `Firmware/${id}`)),
  ...Object.fromEntries(
    items.map(([Id, Name, Version, more]) => [`Firmware/${Id}`, { Id, Name, Version, ...more }]),
  ),
});

test("components that share a name are named by their IDs, if those describe them", async (t) => {
  const tree = firmware(
    ["GPU_0", "Inventory", "97.1"],
    ["GPU_0", "Inventory", "97.1"],
    ["GPU_1", "Inventory", "97.2"],
    ["7", "Drive", "A1", { Description: "Model X" }],
    ["Installed-0-B2.0__Bay.1", "Drive", "B2.0"],
    ["MainBios", "System ROM", "1.4"],
  );
  tree["Updates"] = { Oem: { Acme: tree["Updates"] } };
  assert.deepEqual((await read(t, mockOf({}, tree), ["firmware"])).firmware, [
    { name: "GPU_0", value: "97.1", model: "Inventory" },
    { name: "GPU_1", value: "97.2", model: "Inventory" },
    { name: "Drive", value: "A1", model: "Model X" },
    { name: "Drive", value: "B2.0" },
    { name: "System ROM", value: "1.4" },
  ]);
});

test("settings that are objects or lists are read", async (t) => {
  const Attributes = {
    ECC: { current_value: "Off", default_value: "On" },
    Order: ["a", "b"],
    Empty: null,
    Cores: 4,
  };
  assert.deepEqual(
    (await read(t, mockOf({ Bios: link("Bios") }, { Bios: { Attributes } }), ["settings"])).settings,
    [
      { name: "ECC", value: "Off" },
      { name: "Order", value: '["a","b"]' },
      { name: "Cores", value: "4" },
    ],
  );
});

test("the firmware list may take longer than other requests, and the other parts survive its timeout", async (t) => {
  const mock = mockOf({ Status: { Health: "OK" } }, firmware(["BIOS", "BIOS", "1.4"]));
  const [limit, requestMs] = [new AbortController(), 5000];
  mock.intercept = (route) => {
    if (!route.endsWith("/Firmware")) return undefined;
    void sleep(requestMs + 500).then(() => limit.abort());
    return "hang";
  };
  assert.deepEqual(await read(t, mock, ["firmware", "health"], { signal: limit.signal, requestMs }), {
    health: { state: "ok", problems: [] },
    errors: {},
  });
});
