/** Runs the commands of docs/networking.md on one node with two NICs. */
import { test } from "node:test";
import { timeLimit } from "../../support/general/time-limit.ts";
import { eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import { manualLab } from "../../support/manual/manual-lab.ts";
import type { Result } from "../../support/manual/transcript.ts";

const jumboFrames = "provision set-group compute --setting interfaces.boot0.mtu=9000";

test("docs/networking.md shows the real output of its commands", timeLimit(2400), async (t) => {
  const hardware = "--nodes 1 --firmware bios --onboard 2xvirtio --no-wait";
  const { rack, run, check } = await manualLab(t, hardware.split(" "));
  const lab = async (verb: string, ...words: string[]) =>
    expectSuccess(await rack.lab(verb, ...words), words);
  const provision = async (...words: string[]) => expectSuccess(await rack.provision(...words), words);
  const bondIs = (text: RegExp) =>
    eventually(`the bond matches ${text}`, 120, async () => {
      return text.test((await provision("show-node", "n001")).stdout) || undefined;
    });
  await lab("power", "n001", "off");
  await provision("set-node", "n001", "--group", "compute");
  // The bridge br0 is both the switch and the head's interface.
  await lab(
    "exec",
    "--",
    "sh",
    "-ec",
    "for link in br0 cross0 tap1p1 tap1p2; do ip link set $link mtu 9000; done",
  );

  // The first two recipes share one boot, so the command of the second runs before it.
  let jumboResult: Result | undefined;
  await check("networking.md", {
    before: {
      "provision exec n001 'ip -br": async () => {
        jumboResult = await run({ text: jumboFrames, user: "" });
        await lab("power", "n001", "on");
        await rack.waitForPhase("n001", 900, "up");
        await eventually("data has an address", 120, async () => {
          return (await rack.on("n001", "ip -4 address show data")) || undefined;
        });
      },
      // Each recipe is independent of the earlier ones, and the lab's switch has no VLANs.
      "provision set-group compute --setting bonds": () =>
        provision("set-group", "compute", "--unset", "interfaces", "--unset", "vlans"),
      "provision show-node n001 | grep ^bonds": () => bondIs(/active-backup; active onboard-1/),
      "provision why n001": async () => {
        await lab("cut", "n001", "onboard/1");
        await bondIs(/no link.*active onboard-2/);
      },
    },
    instead: {
      [jumboFrames]: () => Promise.resolve(jumboResult),
      "provision exec": ({ text, user }) =>
        run({ text: text.replace("exec", `exec --identity ${rack.paths.key}`), user }),
    },
    varying: [
      // The NICs join the bond in either order.
      /(?<=failovers?; ).*/g,
      // On a slow host, `why` also reports missed heartbeats.
      /(?<=Findings:)[^]*?(?=bond bond0)|(?<=no link on onboard-1)[^]*?(?=check these NICs)/g,
    ],
  });
});
