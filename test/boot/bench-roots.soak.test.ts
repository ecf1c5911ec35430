import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { release } from "../bench/release.ts";
import type { Row } from "../bench/report.ts";
import { checkout } from "../support/boot-lab.ts";
import { timeLimit } from "../support/time-limit.ts";

test(
  "the storm replays every NFS request for the root that real boots have sent",
  timeLimit(3600),
  async () => {
    const words = "--only root,storm --roots file,directory --rounds 1 --machines 5 --json".split(" ");
    const { stdout } = await execa(join(checkout, "scripts/bench"), words);
    const { rows } = JSON.parse(stdout) as { rows: Row[] };
    assert.deepEqual(
      rows.flatMap(({ note }) => note ?? []),
      [],
    );
    const [real, replayed] = rows
      .filter(({ unit, rivalName }) => unit === "requests" && rivalName !== release.name)
      .map(({ ours, rival }) => [ours, rival]);
    assert.ok(
      real?.every((requests) => (requests ?? 0) > 100),
      JSON.stringify(real),
    );
    // The replay adds a request for each file that is still open at the end.
    for (const side of [0, 1]) {
      const added = (replayed?.[side] ?? 0) - (real?.[side] ?? 0);
      assert.ok(added > 0 && added < 200, JSON.stringify({ real, replayed }));
    }
  },
);
