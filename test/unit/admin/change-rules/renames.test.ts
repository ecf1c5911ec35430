import assert from "node:assert/strict";
import { test } from "node:test";
import { stringify } from "yaml";
import { serveHead } from "../../../support/head/served-head.ts";
import { storeFormer } from "../../../support/inventory/unchecked-files.ts";
import { healthScene } from "../../../support/nodes/health-scene.ts";

/** web1 and web2 are up, and their group has a file that depends on the name. */
async function webServers(t) {
  const head = await serveHead(t);
  head.write("role.hbs", '{{#if (eq node.name "web1")}}primary{{else}}secondary{{/if}}\n');
  await head.run("add-group", "web");
  await head.run("add-group", "db");
  await head.run("add-node", "web[1-2]", "--mac", "52:54:00:00:00:01+", "--group", "web");
  for (const name of ["web1", "web2"]) healthScene(head.core).report(name);
  return head;
}

test("a node that gets another role together with its name needs no force", async (t) => {
  const { run, refuse, write, core } = await webServers(t);
  write("plain.hbs", "host {{node.name}}\n");
  await run("set-group", "web", "--setting", "files./etc/role.template=role");
  await run("set-group", "db", "--setting", "files./etc/role.template=plain");
  assert.match(
    await refuse("set-node", "web1", "--rename", "db1", "--note", "x"),
    /\/etc\/role would change/,
  );
  await run("set-node", "web1", "--rename", "db1", "--group", "db");
  assert.deepEqual(core.directory.byName("db1").groups, ["db"]);
});

test("a cluster file may rename a node that it takes out of a service's range", async (t) => {
  const { run, write, core } = await webServers(t);
  const service = { name: "shop", nodes: "web*", port: 3000, listen: "127.0.0.1:18080" };
  const savedServices = [{ before: undefined, after: service }];
  await storeFormer(core.inventory, { savedServices }, [], { user: "root", command: "add-service" });
  const hazardsWith = async (range) => {
    const text = stringify({
      version: 1,
      groups: { web: {} },
      nodes: {
        web1: { macs: ["52:54:00:00:00:01"], groups: ["web"] },
        db1: { macs: ["52:54:00:00:00:02"], groups: ["web"] },
      },
      services: { shop: { nodes: range, port: service.port, listen: service.listen } },
    });
    const { hazards = [] } = JSON.parse(await run("plan", write("cluster.yaml", text), "--json"));
    return hazards.map(({ message }) => message).join();
  };
  assert.match(await hazardsWith("web*"), /the service shop would lose web2/);
  assert.equal(await hazardsWith("web1"), "");
});
