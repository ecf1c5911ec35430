import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { movingHead } from "../../support/standby/moving-head.ts";
import { privateStore } from "../../support/images/private-store.ts";
import { timeLimit } from "../../support/general/time-limit.ts";
import { until } from "../../support/general/until.ts";

test(
  "a head with Slurm moves to an empty machine with only its backup and its images",
  timeLimit(1800),
  async (t) => {
    const images = await privateStore("debian-13");
    mkdirSync(images.files);
    const head = await movingHead(t, images.store, "PartitionName=long Nodes=ALL MaxTime=2-0\n");
    t.after(images.remove);
    const slurm = async (...words: string[]): Promise<string> =>
      (await head.inHead(["sh", join(head.runtime, "slurm/client"), ...words])).stdout;
    const hasPartition = (): Promise<void> =>
      until("the controller has the site's partition", async () =>
        /^long 2-00:00:00 n1$/m.test(await slurm("sinfo", "-h", "-o", "%R %l %N")),
      );
    await head.run("slurm", "enable", "all", "--root", images.files);
    await hasPartition();
    await head.check();
    assert.deepEqual(head.unlistedFiles(), [], "add these files to server/state/store/head-files.ts");

    assert.match(await head.move(), /slurm\/queue: Slurm's queue/);
    await hasPartition();
    assert.match(
      await slurm("sbatch", "--hold", "--chdir=/", "-p", "long", "--wrap", "true"),
      /Submitted batch job 200000/,
    );
    assert.match((await head.askBmc("other")).output, /has changed/);
    await head.check();
  },
);
