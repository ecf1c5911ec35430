import assert from "node:assert/strict";
import { test } from "node:test";
import { runEverywhere } from "../../../../../agent/cluster/jobs/everywhere.ts";
import type { JobHome } from "../../../../../agent/cluster/jobs/home.ts";
import { decodeProcessSpec } from "../../../../../agent/cluster/jobs/process-spec.ts";
import { parseRunRequest } from "../../../../../agent/cluster/jobs/run-request.ts";
import type { JobListener } from "../../../../../agent/cluster/jobs/job-port.ts";
import type { StartedPlace } from "../../../../../agent/cluster/jobs/sending.ts";
import { frame } from "../../../../../agent/cluster/local/frames.ts";
import type { LocalConnection } from "../../../../../agent/cluster/local/native.ts";
import { testJobs } from "../../../../support/jobs/submitted-jobs.ts";
import { processBytes } from "./process-bytes.ts";

test("of all nodes together no more is kept than one text can have, and each says what is left out", async () => {
  // 4 MiB each, and no two the same.
  const names = Array.from({ length: 17 }, (_, index) => String.fromCodePoint(97 + index));
  const home = {
    start: async (place: StartedPlace & { kind: "node" }, _: object, listener: JobListener) => {
      listener.frame(frame.stdout, Buffer.alloc(4 << 20, place.name));
      listener.frame(frame.exit, Buffer.alloc(26));
      return undefined;
    },
  } as unknown as JobHome;
  const told = new Map<number, Buffer>();
  const caller = { pid: 1, uid: 1000, gid: 1000, groups: [] };
  const connection: LocalConnection = {
    caller,
    waiting: 0,
    send: (type, payload) => void told.set(type, Buffer.from(payload)),
    hangUp: () => undefined,
    onFrame: () => undefined,
    onClose: () => undefined,
  };
  const request = parseRunRequest({ kind: "run", all: true });
  assert.ok(!("errors" in request));
  const bytes = processBytes({});
  await runEverywhere(
    home,
    async ({ nodes: [name = ""] = [] }) => ({
      kind: "node",
      member: 1,
      name,
      reservation: 1,
      end: () => undefined,
      why: () => [],
    }),
    { connection, signal: new AbortController().signal },
    {
      request,
      selection: { names, architecture: "any", runsAtHome: true },
      job: {
        owner: caller,
        spec: decodeProcessSpec(bytes),
        bytes,
        submitted: testJobs().untracked(connection),
      },
    },
  );
  // With the names above them.
  assert.equal((told.get(frame.text)?.length ?? 0) >> 20, 64);
  assert.match(told.get(frame.note)?.toString() ?? "", /\nq\n-+\nmexec: output truncated after 0 MiB\n$/);
  assert.deepEqual([...(told.get(frame.done) ?? [])], [255]);
});
