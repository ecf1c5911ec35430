import { test } from "node:test";
import { execa } from "execa";
import { timeLimit } from "../../support/general/time-limit.ts";
import { privateStore } from "../../support/images/private-store.ts";
import { command, expectSuccess } from "../../support/lab/boot-lab.ts";
import { manualLab } from "../../support/manual/manual-lab.ts";
import type { Command, Result } from "../../support/manual/transcript.ts";

test("the commands in images.md print what the page shows", timeLimit(3600), async (t) => {
  const images = await privateStore("debian-13");
  const { rack, check } = await manualLab(t, ["--nodes", "1", "--firmware", "bios"], images);
  expectSuccess(await rack.provision("set-node", "n001", "--group", "compute"), ["set-node"]);

  // A build downloads packages, and the lab's network has no route to a mirror.
  const outsideLab = async ({ text }: Command): Promise<Result> => {
    const { all, exitCode } = await execa(command, text.split(" ").slice(1), {
      env: { PROVISION_CONFIG: rack.paths.config, TZ: "UTC" },
      stdin: "ignore",
      all: true,
      reject: false,
    });
    return { output: all.replaceAll(images.store, "/var/lib/provision/images"), exitCode };
  };
  await check("images.md", {
    instead: { "provision build-image": outsideLab },
    // These are sizes, the age of an image, and the versions of the kernel and of packages.
    varying: [/\d+ MiB/g, /(?:\d+ \w+ )+ago/g, /\S+\+deb13\S*-amd64/g, /(?<=^\+ \S+ )\S+$/gm],
  });
});
