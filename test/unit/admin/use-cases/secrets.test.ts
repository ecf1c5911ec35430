import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import pino from "pino";
import { createApi } from "../../../../server/admin/api/server.ts";
import { parseConfig } from "../../../../server/state/config/load.ts";
import { openCore } from "../../../../server/wiring/core.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

type Ask = (method: string, path: string, body?: object) => Promise<{ status: number; text: string }>;

/** The head's API, and all that it logs. */
async function openApi(t: TestContext) {
  const state = temporaryDirectory(t);
  mkdirSync(join(state, "templates"));
  writeFileSync(join(state, "templates/token.hbs"), "PLANTED-in-a-template of {{node.name}}\n");
  writeFileSync(join(state, "templates/broken.hbs"), "PLANTED-beside-a-fault {{colour}}\n");
  const socket = join(state, "api.sock");
  const config = parseConfig(
    `interface: eth9
address: 10.9.0.1
subnet: 10.9.0.0/24
pool: 10.9.0.200-10.9.0.250
socket: ${socket}
stateDirectory: ${state}
imageStore: ${join(state, "images")}
sharedDirectory: ${join(state, "shared")}
templates: ${join(state, "templates")}
`,
    "provision.yaml",
  );
  const logged: string[] = [];
  const log = pino({ level: "trace" }, { write: (line: string) => void logged.push(line) });
  const core = await openCore(config, { log });
  const server = createApi(core.useCases, log).listen(socket);
  t.after(async () => {
    await new Promise((resolve) => server.close(resolve));
    await core.close();
  });
  const ask: Ask = (method, path, body) => {
    const { promise, resolve, reject } = Promise.withResolvers<{ status: number; text: string }>();
    const asked = request(
      { socketPath: socket, method, path, headers: { "content-type": "application/json" } },
      (response) => {
        let text = "";
        response.setEncoding("utf8").on("data", (chunk: string) => (text += chunk));
        response.once("end", () => resolve({ status: response.statusCode ?? 0, text }));
      },
    );
    asked.once("error", reject).end(body === undefined ? undefined : JSON.stringify(body));
    return promise;
  };
  return { core, ask, logged };
}

const secretFile = (name: string, fields: object) => ({ [`/etc/${name}`]: { secret: true, ...fields } });
const planted = (name: string, text: string) => secretFile(name, { content: `PLANTED-${text}` });
const edits = (files: object) =>
  Object.entries(files).map(([path, value]) => ({ op: "set", path: ["files", path], value }));

test("what is planted as a secret in every place is in no answer, no error, no log and no history", async (t) => {
  const { core, ask, logged } = await openApi(t);
  const said: string[] = [];
  const must = async (status: number, ...words: Parameters<Ask>): Promise<string> => {
    const answer = await ask(...words);
    assert.equal(answer.status, status, `${words[0]} ${words[1]}: ${answer.text}`);
    said.push(answer.text);
    return answer.text;
  };
  await must(200, "POST", "/api/v1/groups", {
    name: "rack",
    settings: { files: planted("of-group", "in-a-group") },
  });
  await must(200, "POST", "/api/v1/nodes", {
    range: "n[1-2]",
    macs: [{ start: "52:54:00:00:00:01" }],
    ip: { start: "10.9.0.11" },
    groups: ["rack"],
    settings: {
      files: {
        ...planted("of-node", "in-a-node"),
        // Only the group marks this file as secret.
        "/etc/of-group": { content: "PLANTED-in-a-node-by-the-group's-word" },
        ...secretFile("of-template", { template: "token" }),
      },
    },
  });
  // Changes, before and after of which are told.
  await must(200, "PATCH", "/api/v1/nodes", {
    range: "n1",
    settingEdits: edits(planted("of-node", "second")),
  });
  await must(200, "PATCH", "/api/v1/nodes", {
    range: "n1",
    settingEdits: edits(planted("of-node", "dry")),
    dryRun: true,
  });
  // Errors, beside a secret and of one.
  await must(400, "PATCH", "/api/v1/nodes", {
    range: "n1",
    settingEdits: edits(secretFile("faulty", { content: "PLANTED-beside-a-fault", mode: "0999" })),
  });
  const broken = await must(400, "PATCH", "/api/v1/nodes", {
    range: "n1",
    settingEdits: edits(secretFile("faulty", { template: "broken" })),
  });
  assert.match(broken, /broken\.hbs:1.*details are not shown/);
  assert.equal(
    core.directory.byName("n1")?.settings?.files?.["/etc/faulty"],
    undefined,
    "nothing is changed",
  );
  const { text } = JSON.parse(await must(200, "GET", "/api/v1/cluster")) as { text: string };
  const withSecrets = JSON.parse((await ask("GET", "/api/v1/cluster?secrets=1")).text) as { text: string };
  assert.match(withSecrets.text, /PLANTED-second/, "and yet they are kept, for who asks for them");
  const changed = withSecrets.text.replaceAll("PLANTED-second", "PLANTED-third");
  await must(200, "POST", "/api/v1/cluster/plan", { text: changed, file: "c.yaml" });
  await must(400, "POST", "/api/v1/cluster/plan", {
    text: `${changed}\nPLANTED-line: [`,
    file: "c.yaml",
  }).catch(() => "");
  await must(400, "POST", "/api/v1/cluster/plan", {
    text: changed.replace("secret: true", "secret: PLANTED-no-boolean\n          secret2: true"),
    file: "c.yaml",
  });
  await must(200, "POST", "/api/v1/cluster/apply", { text: changed, file: "c.yaml" });
  await must(200, "POST", "/api/v1/cluster/apply", { text, file: "c.yaml", force: true });
  await must(200, "POST", "/api/v1/cluster/rollback", { to: 2 });

  const node = core.directory.byName("n1");
  assert.ok(node);
  await core.overlay(node, "PLANTED-token-of-a-boot");
  for (const path of [
    "status",
    "nodes",
    "nodes?range=n1",
    "groups",
    "origins?range=all",
    "leases",
    "discovered",
  ])
    await must(200, "GET", `/api/v1/${path}`);
  for (const path of [
    "images",
    "events",
    "why/n1",
    "nodes/n1/render",
    "nodes/n2/render",
    "cluster",
    "history",
    "check",
  ])
    await must(200, "GET", `/api/v1/${path}`);
  // What nobody plants: the private keys of hosts, as they are made.
  for (const place of [...said, ...logged]) {
    assert.doesNotMatch(place, /PLANTED-(?!line|no-boolean)/, place.slice(0, 2000));
    assert.doesNotMatch(place, /PRIVATE KEY/);
  }
});
