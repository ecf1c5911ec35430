/** The commands of docs/nodes.md, and the boot script of docs/node-system.md, on one node. */
import { test } from "node:test";
import { timeLimit } from "../../support/general/time-limit.ts";
import { eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import { manualLab } from "../../support/manual/manual-lab.ts";

test("the pages about nodes show the real output", timeLimit(1800), async (t) => {
  const { rack, run, check } = await manualLab(t, ["--nodes", "1", "--firmware", "bios"]);
  expectSuccess(await rack.provision("set-node", "n001", "--group", "compute"), ["set-node"]);

  // An emulated node on a busy host can be lost for a moment, and a change then prints other lines.
  const nodeIsUp = () => rack.waitForPhase("n001", 120, "up");
  const nodePasses = (script: string) => async () => {
    const command = { text: `provision exec n001 '${script}'`, user: "" };
    await eventually(script, 120, async () => (await run(command)).exitCode === 0 || undefined);
    await nodeIsUp();
  };

  await check("nodes.md", {
    before: { "provision exec": nodePasses("grep -q maintenance /etc/motd"), provision: nodeIsUp },
  });
  await check("node-system.md", {
    before: { "provision exec": nodePasses("test -s /run/prepared"), provision: nodeIsUp },
  });
});
