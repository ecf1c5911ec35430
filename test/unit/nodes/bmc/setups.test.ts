import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import type { BmcTask } from "../../../../common/tasks.ts";
import { systemClock } from "../../../../server/base/lib/clock.ts";
import type { FindResponder } from "../../../../server/nodes/bmc/responder.ts";
import { BmcSetups } from "../../../../server/nodes/bmc/setups.ts";
import { hardwareWith, healthScene } from "../../../support/nodes/health-scene.ts";
import { RedfishMock, refusal, selfSigned } from "../../../support/hardware/redfish-mock.ts";
import { serveHead } from "../../../support/head/served-head.ts";

const accounts = "/redfish/v1/AccountService/Accounts";

type Account = { RoleId: string; PasswordChangeRequired?: boolean };

/** Returns a head whose node n1 is up and has a Redfish BMC. `account` is the one that the node creates there by IPMI. */
async function scene(t: TestContext, account: Account, findResponder: FindResponder = async () => undefined) {
  const mock = await new RedfishMock().listen(t);
  const tasks: BmcTask[] = [];
  const refused: string[] = [];
  let isOwnSession = false;
  mock.intercept = (route, fields) => {
    if (route.endsWith("/Sessions")) {
      isOwnSession = fields.UserName === "provision";
      const mayLogIn = account.RoleId !== "None" && fields.Password === tasks.at(-1)?.password;
      if (isOwnSession && mayLogIn)
        Object.assign(fields, { UserName: "admin", Password: RedfishMock.password });
      if (fields.Password !== RedfishMock.password) refused.push(fields.UserName ?? "");
    }
    if (isOwnSession && account.PasswordChangeRequired === true && route.includes("Systems"))
      return refusal(403, "Base.1.8.PasswordChangeRequired");
    if (route === `PATCH ${accounts}/3`) return { status: 200, body: Object.assign(account, fields) };
    const body = {
      "GET /redfish/v1/AccountService": { Accounts: { "@odata.id": accounts } },
      [`GET ${accounts}`]: { Members: [2, 3].map((id) => ({ "@odata.id": `${accounts}/${id}` })) },
      [`GET ${accounts}/2`]: { UserName: "admin", RoleId: "Administrator" },
      [`GET ${accounts}/3`]: { UserName: "provision", ...account },
    }[route];
    return body && mock.tokens.size > 0 ? { status: 200, body } : undefined;
  };
  const { core, run, write } = await serveHead(t);
  const set = (...settings: string[]) =>
    run("set-node", "n1", ...settings.flatMap((each) => ["--setting", `bmc.${each}`]));
  await run("add-node", "n1", "--mac", "52:54:00:00:00:01");
  await set("configure=true", "driver=redfish", "address=127.0.0.1", "prefixLength=8", `port=${mock.port}`);
  healthScene(core).reboot("n1");
  await healthScene(core).report("n1", { hardware: hardwareWith() });
  t.mock.method(core.tasks, "run", async (_node: unknown, task: BmcTask) => {
    tasks.push(task);
    return {};
  });
  let nowMs = 0;
  const clock = { ...systemClock, nowMs: () => nowMs };
  const setups = new BmcSetups({ ...core, memberAddresses: () => [], findResponder }, clock);
  return {
    core,
    mock,
    run,
    tasks,
    refused,
    set,
    setLogin: (password: string) => set("user=admin", `password=@${write("password", password)}`),
    /** Takes `count` steps, five minutes apart, and returns the state. */
    steps: async (count: number): Promise<string> => {
      for (let step = 0; step < count; step += 1) {
        nowMs += 300_000;
        await setups.advance(t.signal);
        await setups.settled();
      }
      const [{ state, detail = "" } = assert.fail()] = setups.all();
      return `${state} ${detail}`.trim();
    },
  };
}

test("an account without a Redfish role is explained, is not locked, and gets its role with bmc.user", async (t) => {
  const account = { RoleId: "None" };
  const { steps, refused, setLogin } = await scene(t, account);
  assert.match(await steps(12), /^failed .* no Redfish role; .* or set bmc.user and bmc.password/);
  assert.equal(refused.length, 3);
  await setLogin("wrong-one");
  assert.match(await steps(4), /cannot correct the account as bmc.user: the BMC refused the user name/);
  assert.equal(refused.filter((user) => user === "admin").length, 1);
  await setLogin(RedfishMock.password);
  assert.equal(await steps(1), "ready");
  assert.equal(account.RoleId, "Administrator");
});

test("a BMC that demands a new password at the first login is explained, or the demand is lifted", async (t) => {
  const { steps, setLogin } = await scene(t, { RoleId: "Administrator", PasswordChangeRequired: true });
  assert.match(await steps(2), /^failed .* demands a new password at the first login/);
  await setLogin(RedfishMock.password);
  assert.equal(await steps(1), "ready");
});

test("the node learns which device has the address, and gets no task if the head cannot find that out", async (t) => {
  let isDown = true;
  const { steps, tasks, set } = await scene(t, { RoleId: "Administrator" }, async () => {
    if (isDown) throw new Error("the interface is down");
    return { mac: "02:00:00:00:00:09" };
  });
  await set("mac=02:00:00:00:00:01");
  assert.equal(await steps(4), "failed cannot check that 127.0.0.1 is free: the interface is down");
  assert.equal(tasks.length, 0);
  isDown = false;
  assert.equal(await steps(1), "ready");
  assert.deepEqual([tasks[0]?.mac, tasks[0]?.responder], ["02:00:00:00:00:01", { mac: "02:00:00:00:00:09" }]);
});

test("a setup names a changed certificate, and finishes when that is accepted", async (t) => {
  const account = { RoleId: "None" };
  const { steps, mock, run } = await scene(t, account);
  await steps(1);
  account.RoleId = "Administrator";
  mock.useCertificate(selfSigned());
  assert.match(await steps(3), /^failed .* has changed .* provision power status n1 --accept-certificate$/);
  await run("power", "status", "n1", "--accept-certificate");
  assert.equal(await steps(1), "ready");
});

test("a BMC that stays unreachable after its setup points to the cable and the channel", async (t) => {
  const { steps, mock } = await scene(t, { RoleId: "Administrator" });
  mock.server.close();
  assert.match(await steps(4), /^failed .*; nothing responds at 127.0.0.1; check .* bmc.channel$/);
});

test("power commands use the former address until the node has confirmed the new one", async (t) => {
  const { core, steps, run, set } = await scene(t, { RoleId: "Administrator" });
  const address = () => core.powerTargets.bmcOf(core.directory.byName("n1")).address;
  await run("set-node", "n1", "--ip", "10.9.0.9");
  await set("address=127.0.{ip3}.1");
  assert.equal(await steps(1), "ready");
  await run("set-node", "n1", "--ip", "10.9.1.9");
  assert.match(await run("power", "status", "n1"), /^n1 +o(n|ff)$/m);
  await assert.rejects(set("configure=false"), /127.0.0.1 -> 127.0.1.1/);

  const refusing = t.mock.method(core.tasks, "run", async () => ({ error: "the BMC is busy" }));
  assert.equal(await steps(1), "failed the BMC is busy");
  assert.equal(address(), "127.0.0.1");
  refusing.mock.restore();
  await steps(1);
  assert.equal(address(), "127.0.1.1");
});
