import assert from "node:assert/strict";
import { test } from "node:test";
import { quoted } from "../../../../server/nodes/power/failures.ts";
import { RedfishMock, refusal } from "../../../support/hardware/redfish-mock.ts";
import { rack, switchMock } from "./power-fixture.ts";

test("text from a BMC shows no part of a secret, however it was cut or encoded", () => {
  const bmc = { user: "admin", password: 'Zq7"x&Wv/9k', kgKey: "0x5ec2e7c0de" };
  const { password } = bmc;
  const texts = [
    `${"-".repeat(294)}${password}`,
    `login with ${password.slice(0, 5)}...`,
    `...${password.slice(-4)} is wrong`,
    JSON.stringify({ password }),
    `?password=${encodeURIComponent(password)}`,
    `Authorization: Basic ${btoa(`admin:${password}`)}`,
    `Authorization: Basic ${btoa(`admin:${password}`).slice(0, 16)}`,
    "bad key 5ec2e7c0de",
  ];
  for (const text of texts) assert.doesNotMatch(quoted(text, bmc), /Zq7|9k|YWRt|5ec2/, text);
  assert.equal(quoted(`bad password ${password}`, bmc), "bad password (secret)");
  assert.equal(quoted("outlet 7 is locked", bmc), "outlet 7 is locked");
});

test("a long refusal of a BMC is not cut in the middle of the password", async (t) => {
  const mock = await new RedfishMock().listen(t);
  const reply = refusal(400, `${"-".repeat(284)}${RedfishMock.password}`);
  mock.intercept = (route) => (route.includes("Systems") ? reply : undefined);
  const { error = "" } = await switchMock(t, mock, { action: "off" });
  assert.match(error, /HTTP 400/);
  assert.doesNotMatch(error, /pa55/);
});

test("Provision's own messages do not reveal a password that is a common word", async (t) => {
  const { run, write, core } = await rack(t);
  await run(
    "set-node",
    "n1",
    "--setting",
    "bmc.driver=ipmi",
    "--setting",
    `bmc.password=@${write("word", "address")}`,
  );
  assert.doesNotMatch((await core.useCases.power.status("n1")).nodes[0]?.error ?? "", /\(secret\)/);
});

test("the Kg key is treated like the password", async (t) => {
  const { run, refuse, write } = await rack(t);
  const outputs = [
    await run("set-group", "rack", "--setting", `bmc.kgKey=@${write("key", "plumtree\n")}`),
    await refuse("set-node", "n1", "--setting", "bmc.kgKey=plumtree"),
    await refuse("set-node", "n1", "--setting", 'bmc={"kgKey":"plumtree"}'),
    await refuse("set-node", "n1", "--setting", `bmc.kgKey=@${write("long", "plumtree".repeat(3))}`),
    await refuse("set-node", "n1", "--setting", "bmc.address=https://admin:plumtree@127.0.0.1/"),
  ];
  for (const line of [
    "show-node all --origins",
    "show-node all",
    "show-group rack",
    "list-groups",
    "history",
    "export",
  ])
    outputs.push(await run(...line.split(" ")), await run(...line.split(" "), "--json"));
  assert.doesNotMatch(outputs.join("\n"), /plumtree/);
  await run("apply", write("plain.yaml", await run("export")), "--yes");
  assert.match(await run("export", "--secrets"), /kgKey: plumtree/);
});
