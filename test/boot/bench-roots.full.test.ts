import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import type { Row } from "../bench/report.ts";
import { checkout } from "../support/lab/boot-lab.ts";
import { timeLimit } from "../support/general/time-limit.ts";

test(
  "the storm replays every NFS request for the root that real boots have sent",
  timeLimit(3600),
  async () => {
    const words = "--only root,link-storm --roots file,directory --rounds 1 --machines 5 --json".split(" ");
    const { stdout } = await execa(join(checkout, "scripts/bench"), words);
    const { rows } = JSON.parse(stdout) as { rows: Row[] };
    assert.deepEqual(
      rows.flatMap(({ note }) => note ?? []),
      [],
    );
    const [real = 0, replayed = 0] = ["root", "link-storm"].map(
      (name) => rows.find(({ suite, unit }) => suite === name && unit === "requests")?.ours ?? 0,
    );
    // The replay adds a request for each file that is still open at the end.
    assert.ok(real > 100 && replayed > real && replayed < real + 200, JSON.stringify({ real, replayed }));
  },
);
