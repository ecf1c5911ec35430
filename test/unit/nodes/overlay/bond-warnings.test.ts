import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { openCore } from "../../../../server/wiring/core.ts";
import { configIn } from "../../../support/head/head-config.ts";
import { inventoryCommands } from "../../../support/inventory/inventory.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

test("a change of a node or its group warns about ARP monitoring without a target", async (t) => {
  const core = await openCore(configIn(temporaryDirectory(t), ""), { log: silentLog });
  t.after(() => core.close());
  const commands = inventoryCommands(core.useCases);
  const settings = [
    'interfaces.lan0={"card":"onboard","port":1}',
    'interfaces.st0={"card":"znyx","port":1}',
    'bonds.data={"ports":["st0"],"addresses":["10.2.0.11/24"],"options":{"arp_interval":500}}',
  ];
  await commands.addGroup({ name: "rack" });
  const setGroup = (setting: string) =>
    commands.setGroup({ name: "rack", settings: [setting], dryRun: true });
  for (const { warnings } of [
    await commands.addNodes({ range: "n1", macs: ["52:54:00:00:00:01"], groups: ["rack"], settings }),
    await commands.setNodes({ range: "n1", settings: ["bonds.data.options.arp_interval=200"] }),
    await setGroup("bonds.data.options.arp_missed_max=3"),
  ])
    assert.match(warnings.join(), /set bonds.data.options.arp_ip_target \(n1\)/);
  assert.equal((await setGroup("bonds.data.options.arp_ip_target=10.2.0.1")).warnings, undefined);
});
