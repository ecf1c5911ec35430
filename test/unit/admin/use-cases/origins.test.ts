import assert from "node:assert/strict";
import { test } from "node:test";
import { openCore } from "../../../../server/wiring/core.ts";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { configIn } from "../../../support/head/head-config.ts";
import { inventoryCommands } from "../../../support/inventory/inventory.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

test("every value that holds for a node, and who says so; no secret among them", async (t) => {
  const state = temporaryDirectory(t);
  const config = configIn(
    state,
    "kernelArguments: [quiet]\nrecovery: { reboot: false }\noptions: { ntp-servers: 10.9.0.9, tzdb-timezone: Europe/Vienna }",
  );
  const core = await openCore(config, { log: silentLog });
  t.after(() => core.close());
  const inventory = inventoryCommands(core.useCases);
  await inventory.addGroup({
    name: "rack1",
    loader: "grub",
    kernelArguments: ["rack=1"],
    options: ["ntp-servers=10.9.0.8"],
    settings: ["root=ram", "files./etc/key.secret=true", "files./etc/key.content=old"],
  });
  await inventory.setGroup({ name: "compute", groups: ["rack1"], settings: ["services.cron.service=off"] });
  await inventory.addNodes({
    range: "n1",
    macs: ["52:54:00:00:00:01"],
    ip: "10.9.0.11",
    groups: ["compute"],
    kernelArguments: ["debug"],
    settings: ["files./etc/key.content=new", "root=nfs"],
  });
  const [answer] = await core.useCases.queries.origins().slice(0, 1);
  assert.deepEqual(
    answer?.values.map(({ place, text, from }) => `${place} = ${text} (${from})`),
    [
      "ip = 10.9.0.11 (node)",
      "mac = 52:54:00:00:00:01 (node)",
      "group = compute (node)",
      "image = debian-13 (site)",
      "loader = grub (group compute > rack1)",
      "kernelArgument = quiet (site)",
      "kernelArgument = rack=1 (group compute > rack1)",
      "kernelArgument = debug (node)",
      "option ntp-servers = 10.9.0.8 (group compute > rack1)",
      "option tzdb-timezone = Europe/Vienna (site)",
      "root = nfs (node)",
      "files./etc/key.content = (secret) (node)",
      "files./etc/key.secret = true (group compute > rack1)",
      "services.cron.service = off (group compute)",
    ],
  );
  assert.doesNotMatch(JSON.stringify(answer), /old|new/);
});
