/** The real slurmctld shows whether the table of the head's files has every name in its queue. */
import { execFileSync } from "node:child_process";
import { dirname } from "node:path";
import { test } from "node:test";
import { liveAmongForeignFiles } from "../support/head/foreign-files.ts";
import { slurmStore } from "../support/slurm/slurm-rack.ts";

test("with the real Slurm, every foreign file stays, and a purge leaves nothing else", async (t) => {
  const images = await slurmStore();
  try {
    await t.test("from init to a purge", (inner) =>
      liveAmongForeignFiles(inner, (store) => execFileSync("cp", ["-al", images.store, store]), {
        isReal: true,
        parent: dirname(images.store),
      }),
    );
  } finally {
    images.remove();
  }
});
