import assert from "node:assert/strict";
import { test } from "node:test";
import type { NfsBackend } from "../../../../server/netboot/nfs/backend.ts";
import { nfsProgram } from "../../../../server/netboot/nfs/program.ts";

test("the server uses the machine's own mountd, and needs a restart when that exits or starts", async () => {
  const own = { pid: 7, startTicks: 1 };
  let found = own;
  const {
    command,
    checkHealth,
    maintain: tend,
  } = nfsProgram({
    backend: { prepare: async () => undefined, findForeign: () => found } as NfsBackend,
    probe: { alive: async () => ({ ok: true }) },
    directory: "",
    searchPath: "",
  });
  for (const [next, reason] of [
    [undefined, /own rpc.mountd has exited/],
    [own, /own rpc.mountd has started/],
  ]) {
    assert.equal((await command()).foreign, found);
    await checkHealth();
    found = next;
    await tend();
    // The supervisor restarts a program after three failures in a row.
    for (let count = 0; count < 3; count += 1) await assert.rejects(checkHealth(), reason);
  }
});
