import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { refuseOnFailure } from "../../../../../agent/cluster/jobs/client.ts";
import { JobHome } from "../../../../../agent/cluster/jobs/home.ts";
import type { Placer } from "../../../../../agent/cluster/jobs/placer.ts";
import type { JobHost } from "../../../../../agent/cluster/jobs/host.ts";
import { noPlaceCode } from "../../../../../agent/cluster/jobs/job-loss.ts";
import type { Place } from "../../../../../agent/cluster/jobs/sending.ts";
import { testJobs } from "../../../../support/jobs/submitted-jobs.ts";
import { frame, twoTexts } from "../../../../../agent/cluster/local/frames.ts";
import type { LocalConnection } from "../../../../../agent/cluster/local/native.ts";
import type { Channel } from "../../../../../agent/cluster/peers/channel.ts";
import { noMigration } from "../../../../support/jobs/no-migration.ts";
import { peerPair, testMember } from "../../../../support/cluster/peer-pair.ts";
import { processBytes } from "./process-bytes.ts";

function connectionOf(): { connection: LocalConnection; sent: string[] } {
  const sent: string[] = [];
  const connection: LocalConnection = {
    caller: { pid: 1, uid: 1000, gid: 1000, groups: [] },
    waiting: 0,
    send: (type, payload) => sent.push(`${type} ${Buffer.from(payload).toString()}`),
    hangUp: () => sent.push("hangs up"),
    onFrame: () => undefined,
    onClose: () => undefined,
  };
  return { connection, sent };
}

test("what fails within the agent is told to whoever waits for it; nobody is told who is gone", async () => {
  const { connection, sent } = connectionOf();
  const stop = new AbortController();
  const given = { connection, signal: stop.signal };
  assert.equal(await refuseOnFailure(Promise.resolve(7), given), 7);
  assert.deepEqual(sent, []);
  assert.equal(await refuseOnFailure(Promise.reject(new Error("oh")), given), undefined);
  assert.deepEqual(sent, [`${frame.error} the agent failed to handle the request: Error: oh`, "hangs up"]);
  stop.abort();
  assert.equal(await refuseOnFailure(Promise.reject(stop.signal.reason as Error), given), undefined);
  assert.equal(sent.length, 2);
});

/** A user's command on its way to n002, which takes jobs by `take`. `ended`: places that are free again. */
function scene(place: Placer, take: (channel: Channel) => void, detached = false) {
  const { first, second, muxes } = peerPair(testMember(1), testMember(2));
  second.handle("job", take);
  const home = new JobHome({
    migration: noMigration,
    node: () => "n001",
    host: {} as JobHost,
    peers: first,
    place,
    members: () => [],
    allMembers: () => [],
    isShared: () => true,
    submitted: testJobs(),
    learn: () => undefined,
  });
  const { connection } = connectionOf();
  home.run(connection, { kind: "run" }, () => assert.fail());
  connection.onFrame(frame.process, processBytes({ detached }));
  return { connection, muxes };
}

function placeOf(end: () => void): Place {
  return { kind: "node", member: 2, name: "n002", reservation: 1, end, why: () => [] };
}

test("a command whose user has gone while its place was looked for is not begun", async () => {
  const placed = Promise.withResolvers<Place>();
  const ended = Promise.withResolvers<void>();
  let begun = 0;
  const take = (channel: Channel): void => {
    begun += 1;
    channel.destroy("it has begun");
  };
  const { connection } = scene(() => placed.promise, take);
  connection.onClose();
  placed.resolve(placeOf(ended.resolve));
  await ended.promise;
  assert.equal(begun, 0);
});

test("a second place is looked for only as long as its user is there", async () => {
  const signals: AbortSignal[] = [];
  const second = Promise.withResolvers<void>();
  const place: Placer = async (_, { signal }) => {
    if (signals.push(signal) === 1) return placeOf(() => undefined);
    second.resolve();
    return await new Promise(() => undefined);
  };
  const { connection } = scene(place, (channel) => channel.destroy(noPlaceCode));
  await second.promise;
  connection.onClose();
  assert.equal(signals[1]?.aborted, true);
});

test("a detached job that has ended leaves no channel behind, and frees its place", async () => {
  const ended = Promise.withResolvers<void>();
  const take = (channel: Channel): void => {
    channel.onMessage = () => {
      channel.send(frame.started, twoTexts("n002:1", "n002"));
      channel.send(frame.exit, Buffer.alloc(26));
      channel.end();
    };
  };
  const { muxes } = scene(async () => placeOf(ended.resolve), take, true);
  await ended.promise;
  await turn();
  assert.deepEqual(
    muxes.map(({ size }) => size),
    [0, 0],
  );
});
