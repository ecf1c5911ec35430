import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { checkOut, previousRelease } from "../support/releases/release-checkout.ts";
import { releasedSites, siteScene, umasks } from "../support/releases/released-sites.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { provision } from "../unit/cli/in-process.ts";

test("the latest release accepts these sites, and this checkout gives the same inventory", async (context) => {
  const source = temporaryDirectory(context);
  await checkOut(previousRelease.commit, source);
  const released = await import(join(source, "test/unit/cli/in-process.ts"));
  for (const { name, script } of releasedSites)
    for (const umask of umasks)
      await context.test(`${name}, with the umask 0${umask.toString(8)}`, async (t) => {
        const old = siteScene(t, released.provision, source, umask);
        const now = siteScene(t, provision, source, umask);
        for (const scene of [old, now]) await script(scene);
        // The release exports files with a private mode, so this checkout exports both inventories.
        const upgradedExport = await provision(["export", "--config", old.config]);
        assert.equal((await now.run("export")).stdout, upgradedExport.stdout);
        if (!existsSync(old.site)) return;
        const upgraded = await provision(["apply", old.site, "--config", old.config]);
        assert.equal(upgraded.status, 0, upgraded.stderr);
      });
});
