import assert from "node:assert/strict";
import type { EventsResponse } from "../../../server/state/model/responses/events.ts";
import { type BootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import type { BrokenImages } from "../../support/images/broken-images.ts";
import { longTest } from "../../support/general/long-test.ts";
import { asUserInShared, waitForState } from "./members.ts";

const names = ["n001", "n002"];

/** Registers the tests of machines that are added to the running rack. The lab must use the store of `images`. */
export function testNewMachines(rack: BootLab, images: () => BrokenImages): void {
  const { lab, on, json, provision, status, nodeOf, why, waitForPhase } = rack;
  const story = async (subject: string): Promise<string> => (await provision("why", subject)).stdout;
  const remove = async (node: string): Promise<void> => {
    expectSuccess(await provision("power", "off", node), ["power off"]);
    expectSuccess(await provision("remove-node", node), ["remove-node"]);
  };

  longTest(
    "a machine that is nobody's waits, why says so, and it boots once it is added, over a head that is killed",
    {},
    async () => {
      const added = expectSuccess(await lab("add", "x1", "--unknown", "--firmware", "uefi"), ["lab add"]);
      const mac = /[0-9a-f:]{17}$/.exec(added.stdout.trim())?.[0] ?? "";
      const answer = await eventually(
        "the unknown machine waits in its loader",
        120,
        async () => {
          // Not found until the machine has sent its first packet.
          const said = await why(mac).catch(() => undefined);
          return /waiting in its boot loader/.test(said?.summary ?? "") ? said : undefined;
        },
        () => story(mac),
      );
      assert.match(answer.summary, new RegExp(`^${mac} is not in the inventory`));
      assert.match(answer.tryNext.join("\n"), /provision add-node \S+ --from-discovered/);
      expectSuccess(await provision("add-node", "n003", "--ip", "10.77.0.13", "--from-discovered", mac), [
        "add-node",
      ]);

      await waitForPhase("n003", 60, "kernel", "initrd", "overlay", "starting");
      expectSuccess(await lab("head", "kill"), ["head kill"]);
      assert.equal((await status()).head, "stopped");
      // Files that nobody has read yet, so that they are not in the node's memory.
      for (const name of names) {
        assert.match(
          (
            await lab(
              "ssh",
              name,
              "--",
              "cat /usr/share/pci.ids | wc -c; ls /usr/lib/modules/*/kernel | wc -l",
            )
          ).stdout,
          /^\d+\n\d+$/,
        );
      }
      expectSuccess(await lab("head", "start"), ["head start"]);
      await waitForPhase("n003", 240, "up");
      await on("n002", "echo back >/shared/reply");
      assert.equal(await on("n003", "hostname; cat /shared/reply"), "n003\nback");
      for (const name of names) assert.equal((await nodeOf(name)).phase, "up");
      // Only the head can have told n001 about n003, and the head has been restarted meanwhile.
      await waitForState(rack, "n001", ["n003"], 60, "alive");
      assert.equal(await on("n001", asUserInShared("mexec -n n003 hostname")), "n003");
      await remove("n003");
    },
  );

  longTest(
    "a node added while the head runs is served a second later; why says that its kernel is missing",
    {},
    async () => {
      const mac = "52:54:00:77:00:04";
      expectSuccess(
        await provision("add-node", "n004", "--mac", mac, "--ip", "10.77.0.14", "--image", "no-kernel"),
        ["add-node"],
      );
      const addedAtMs = Date.now();
      expectSuccess(await lab("add", "m4", "--unknown"), ["lab add"]);
      const answer = await eventually(
        "why n004 tells of the kernel",
        90,
        async () => {
          const said = await why("n004");
          return said.findings.some((finding) => /kernel .*vmlinuz is missing/.test(finding)) &&
            said.steps.some(({ step, state }) => step === "script" && state === "done")
            ? said
            : undefined;
        },
        () => story("n004"),
      );
      assert.match(`${answer.summary} ${answer.findings.join(" ")}`, /kernel/);
      assert.match(answer.tryNext.join("\n"), /provision build-image no-kernel --force/);
      const { events } = await json<EventsResponse>("events", "n004");
      const offered = events.find(({ kind }) => kind === "offered");
      assert.ok(offered !== undefined && offered.atMs > addedAtMs);
      assert.equal(offered.kind === "offered" && offered.ip, "10.77.0.14");
    },
  );

  longTest(
    "why tells of an NFS export that is gone, and the node comes up by itself when it is back",
    {},
    async () => {
      images().takeRootAway();
      expectSuccess(await provision("set-node", "n004", "--image", "no-root"), ["set-node"]);
      const answer = await eventually(
        "why n004 tells of the root",
        180,
        async () => {
          const said = await why("n004");
          const tried =
            said.phase === "failed" ||
            said.steps.some(({ step, state }) => step === "starting" && state === "done");
          return tried && said.findings.some((finding) => /root file system .* is missing/.test(finding))
            ? said
            : undefined;
        },
        () => story("n004"),
      );
      assert.notEqual(answer.phase, "up");
      images().putRootBack();
      await waitForPhase("n004", 300, "up");
      await remove("n004");
    },
  );
}
