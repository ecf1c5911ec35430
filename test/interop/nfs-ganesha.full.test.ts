import assert from "node:assert/strict";
import { it } from "node:test";
import type { NfsStatus } from "../../server/netboot/nfs/server.ts";
import { alive, client, Head, root, until, url } from "../support/nfs/ganesha-scene.ts";

it("the supervisor ends an NFS-Ganesha that hangs, and starts it again", async () => {
  const head = new Head();
  let status = await head.answer<NfsStatus>();
  assert.equal(status.state, "running");
  const before = Number(status.pid);
  process.kill(before, "SIGSTOP");
  status = await until("the restart", 120, async () => {
    const now = await head.status();
    return now.state === "running" && now.pid !== before ? now : undefined;
  });
  assert.equal(alive(before), false);
  assert.match(status.lastExit?.description ?? "", /stopped responding: no response within 5 s/);
  assert.equal(await client("nfs-cat", url(`${root}/secret`)), "of root");
});
