import { resolve } from "node:path";
import { test } from "node:test";
import { releasedSites, siteScene, umasks } from "../../support/releases/released-sites.ts";
import { provision } from "./in-process.ts";

const source = resolve(import.meta.dirname, "../../..");

for (const { name, dependsOnUmask, script } of releasedSites)
  for (const umask of dependsOnUmask ? umasks : [0o022])
    test(`still accepted with the umask 0${umask.toString(8)}: ${name}`, async (t) => {
      await script(siteScene(t, provision, source, umask));
    });
