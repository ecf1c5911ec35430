import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { createPowerDrivers } from "../../../server/power/drivers.ts";
import { switchPower } from "../../../server/power/switching.ts";
import { nodeOf, ownNetwork } from "../../support/dhcp-scene.ts";
import { type Quirk, quirks, RedfishMock, selfSigned } from "../../support/redfish-mock.ts";
import { type ServedHead, serveHead } from "../../support/served-head.ts";
import { temporaryDirectory } from "../../support/temporary.ts";

async function cycle(t: TestContext, mock: RedfishMock): Promise<void> {
  const site = { file: "/nowhere", stateDirectory: temporaryDirectory(t), networks: [ownNetwork] } as const;
  const signal = AbortSignal.timeout(120_000);
  const bmc = {
    address: "127.0.0.1",
    port: mock.port,
    user: "admin",
    password: RedfishMock.password,
    system: "1",
  };
  const target = {
    node: nodeOf("n1", "10.77.0.11", []),
    bmc,
    isUefi: true,
    acceptCertificate: false,
    signal,
  };
  const control = createPowerDrivers(site, 10).redfish.control(target);
  const result = await switchPower(control, {
    action: "cycle",
    networkBoot: true,
    signal,
    onSwitched: () => {},
  });
  await control.close?.();
  assert.deepEqual(result, { state: "on", changed: true });
}

async function headWith(t: TestContext, ...mocks: RedfishMock[]): Promise<ServedHead> {
  const head = await serveHead(t);
  const password = head.write("password", `${RedfishMock.password}\r\n`);
  const settings = ["driver=redfish", "address=127.0.0.1", "user=admin", `password=@${password}`];
  await head.run("add-group", "rack", ...settings.flatMap((each) => ["--setting", `bmc.${each}`]));
  for (const [index, mock] of mocks.entries()) {
    await mock.listen(t);
    await head.run("add-node", `n${index + 1}`, "--group", "rack", "--setting", `bmc.port=${mock.port}`);
  }
  return head;
}

describe("Redfish", { concurrency: true }, () => {
  for (const [quirk, description] of Object.entries(quirks).filter(([name]) => name !== "hangs")) {
    it(`power-cycles into one network boot on a BMC that ${description}`, async (t) => {
      const mock = await new RedfishMock(quirk as Quirk).listen(t);
      await cycle(t, mock);
      assert.deepEqual(mock.switches, ["off", "on from Pxe"]);
      assert.equal(mock.boot["BootSourceOverrideEnabled"], "Disabled");
      assert.equal(mock.tokens.size, 0, "it has logged out");
    });
  }

  it("powers on a machine that is off instead of restarting it", async (t) => {
    const mock = Object.assign(await new RedfishMock().listen(t), { power: "Off" });
    await cycle(t, mock);
    assert.deepEqual(mock.switches, ["on from Pxe"]);
  });

  it("sends one request at a time to a BMC", async (t) => {
    const { core } = await headWith(t, new RedfishMock("weak-server"));
    const responses = await Promise.all([1, 2, 3, 4].map(() => core.useCases.power.status("n1")));
    assert.deepEqual(new Set(responses.map(({ nodes }) => nodes[0]?.state)), new Set(["on"]));
  });

  it("fails only the nodes whose BMC hangs, is unreachable or is ambiguous", async (t) => {
    const gone = new RedfishMock();
    const head = await headWith(
      t,
      new RedfishMock("hangs"),
      new RedfishMock(),
      gone,
      new RedfishMock("two-systems"),
    );
    gone.server.close();
    const why = head.run("why", "n1");
    const { nodes } = await head.core.useCases.power.status("all");
    assert.deepEqual(
      nodes.map(({ state }) => state),
      ["unknown", "on", "unknown", "unknown"],
    );
    assert.match(nodes[0]?.error ?? "", /did not finish within 20 s/);
    assert.match(nodes[2]?.error ?? "", /cannot reach https:\/\/127\.0\.0\.1:\d+/);
    assert.match(nodes[3]?.error ?? "", /several systems; set bmc\.system to one of 0, 1/);
    assert.match(await why, /power state is unknown: the BMC did not respond within 5 s/);
  });

  it("tries a wrong password only once", async (t) => {
    const mock = new RedfishMock();
    const head = await headWith(t, mock);
    await head.run("set-node", "n1", "--setting", `bmc.password=@${head.write("wrong", "wrong")}`);
    assert.match(await head.run("power", "off", "n1", "--json"), /refused the user name or password/);
    assert.deepEqual(mock.requests, ["GET /redfish/v1", "POST /redfish/v1/SessionService/Sessions"]);
  });

  it("sends nothing to a BMC whose certificate has changed, until that is accepted", async (t) => {
    const mock = new RedfishMock();
    const head = await headWith(t, mock);
    assert.match(await head.run("power", "status", "n1"), /n1 +on/);
    mock.useCertificate(selfSigned());
    mock.requests.length = 0;
    assert.match(
      await head.run("power", "off", "n1", "--json"),
      /certificate of 127\.0\.0\.1:\d+ has changed/,
    );
    assert.deepEqual(mock.requests, []);
    assert.match(await head.run("power", "status", "n1", "--accept-certificate"), /n1 +on/);
    assert.match(await head.run("power", "off", "n1"), /n1 +powered off/);
  });
});
