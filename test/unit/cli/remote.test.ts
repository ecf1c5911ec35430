import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TokenResponse } from "../../../server/state/model/responses/tokens.ts";
import { serveHead } from "../../support/head/served-head.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { serveOverTcp } from "../admin/api/network-fixture.ts";
import { provisionOrThrow } from "./in-process.ts";

test("add-token prints only the secret, and list-tokens and remove-token manage it", async (t) => {
  const { core, run, refuse } = await serveHead(t);
  assert.match(await run("add-token", "ci", "--dry-run"), /^would add the token ci with the role viewer/);
  const secret = await run("add-token", "ci", "--role", "operator", "--expires", "12h");
  assert.match(secret, /^prv_[\w-]{43}\n$/);
  assert.match(await run("list-tokens"), /^ci +operator +in 1[12] h +never/m);
  const [token] = (JSON.parse(await run("list-tokens", "--json")) as { tokens: TokenResponse[] }).tokens;
  assert.equal(Number(token?.expiresAtMs) - Number(token?.createdAtMs), 12 * 3_600_000);
  assert.match(await refuse("add-token", "ci"), /the token ci already exists/);
  assert.match(
    await refuse("add-token", "x", "--expires", "11y"),
    /--expires: must be from 1 second to 3650 days/,
  );
  assert.match(await refuse("add-token", "x", "--expires", "30"), /one of the units/);
  assert.equal(await run("remove-token", "ci", "--dry-run"), "would remove: ci\n");
  assert.equal(core.useCases.tokens.authenticate(secret.trim()).role, "operator");
  assert.equal(await run("remove-token", "ci"), "removed: ci\n");
  assert.throws(() => core.useCases.tokens.authenticate(secret.trim()), { code: "unauthenticated" });
  assert.match(await refuse("remove-token", "ci"), /there is no token ci/);
});

test("commands use a remote head with the role of their token", async (t) => {
  const { core, run, write } = await serveHead(t);
  const { url, token } = await serveOverTcp(t, core);
  const admin = {
    PROVISION_REMOTE: url,
    PROVISION_TOKEN_FILE: write("token", `${await token("admin", "alice")}\n`),
  };
  const viewer = { PROVISION_TOKEN: await token("viewer") };

  await provisionOrThrow(["add-node", "n[1-2]", "--mac", "52:54:00:00:00:01+"], admin);
  assert.match(await run("history"), /alice \(token\) +add-node/);
  await assert.rejects(provisionOrThrow(["set-node", "n1", "--ip", "10.9.0.1"], admin), {
    errors: [{ path: ["--ip"], message: "10.9.0.1 is the head's own address" }],
  });
  const reads = [
    ["list-nodes", "--json"],
    ["show-node", "n1", "--origins"],
    ["list-groups"],
    ["why", "n1"],
    ["events"],
  ];
  for (const words of reads)
    assert.equal((await provisionOrThrow(["--remote", url, ...words], viewer)).stdout, await run(...words));
  assert.match((await provisionOrThrow(["completion", "words"], admin)).stdout, /^node n2$/m);
  await assert.rejects(provisionOrThrow(["remove-node", "n1", "--remote", url], viewer), {
    code: "forbidden",
    message: /requires the role admin, but viewer \(token\) has the role viewer/,
  });
  await assert.rejects(provisionOrThrow(["status", "--remote", url], { PROVISION_TOKEN: "wrong" }), {
    code: "unauthenticated",
  });

  const local = await provisionOrThrow(["history", "--config", core.config.file], {
    PROVISION_REMOTE: "invalid",
  });
  assert.match(local.stdout, /add-node/);
});

test("local commands, unsafe URLs and unusable credentials are refused before any request", async (t) => {
  const { core } = await serveHead(t);
  const { url } = await serveOverTcp(t, core);
  const env = { PROVISION_REMOTE: url, PROVISION_TOKEN: "x" };
  for (const line of [
    "doctor",
    "backup -n",
    "uninstall -n",
    "build-image busybox -n",
    "lab status",
    "list-backups",
  ])
    await assert.rejects(
      provisionOrThrow(line.split(" "), env),
      { code: "invalid", message: /^\S+ works only on the machine/ },
      line,
    );

  const file = join(temporaryDirectory(t), "file");
  writeFileSync(file, "two\nlines\n");
  const cases: [Record<string, string>, RegExp][] = [
    [{ PROVISION_REMOTE: "http://head.invalid" }, /unencrypted/],
    [{ PROVISION_REMOTE: "head.invalid:8470" }, /expected a URL/],
    [{ PROVISION_REMOTE: `${url}/api/v1` }, /without a path/],
    [{ PROVISION_TOKEN: "" }, /requires a token/],
    [
      { PROVISION_TOKEN: "", PROVISION_TOKEN_FILE: `${file}.missing` },
      /^PROVISION_TOKEN_FILE: .*no such file/,
    ],
    [{ PROVISION_TOKEN: "", PROVISION_TOKEN_FILE: file }, /one line/],
    [{ PROVISION_REMOTE: url.replace("http", "https"), PROVISION_CA_FILE: file }, /no PEM certificate/],
  ];
  for (const [changed, message] of cases)
    await assert.rejects(provisionOrThrow(["status"], { ...env, ...changed }), {
      code: "invalid",
      message,
    });
  await assert.rejects(
    provisionOrThrow(["status", "--remote", url, "--config", file], env),
    /cannot be used together/,
  );
});
