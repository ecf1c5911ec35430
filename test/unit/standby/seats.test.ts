import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLog } from "../../../server/base/lib/log.ts";
import { generateDataKey } from "../../../server/standby/cipher.ts";
import { peerUrl, type RosterMember } from "../../../server/standby/membership.ts";
import { decideSeats, type EtcdMember, Seats } from "../../../server/standby/seats.ts";
import { pairMachines } from "../../support/standby/etcd-members.ts";

type Seat = "voter" | "learner" | "none";

function roster(...seats: Seat[]): RosterMember[] {
  return pairMachines.slice(0, seats.length).map((machine, index) => ({
    ...machine,
    id: machine.name,
    ...(seats[index] === "none" ? {} : { seat: { id: "0", peers: [], votes: seats[index] === "voter" } }),
  }));
}

function etcd(...seats: Seat[]): EtcdMember[] {
  return roster(...seats).flatMap((member) =>
    member.seat === undefined
      ? []
      : { ID: member.name, peerURLs: [peerUrl(member)], isLearner: !member.seat.votes },
  );
}

const step = (seats: Seat[], mayGrow = true) => decideSeats(roster(...seats), etcd(...seats), mayGrow);

test("a second member gets no seat until there is a third, and all three are able to run etcd", () => {
  assert.equal(step(["voter", "none"]).kind, "none");
  assert.equal(step(["voter", "none", "none"], false).kind, "none");
});

test("members are added as learners and promoted in the order in which they joined", () => {
  assert.partialDeepStrictEqual(step(["voter", "none", "none"]), { kind: "add", member: { name: "head2" } });
  assert.partialDeepStrictEqual(step(["voter", "learner", "none"]), {
    kind: "promote",
    learner: { ID: "head2" },
  });
  assert.partialDeepStrictEqual(step(["voter", "voter", "none"]), {
    kind: "add",
    member: { name: "witness" },
  });
  assert.partialDeepStrictEqual(step(["voter", "voter", "learner"]), {
    kind: "promote",
    learner: { ID: "witness" },
  });
});

test("etcd goes back to one vote if it cannot reach three", () => {
  assert.equal(step(["voter", "voter"]).kind, "shrink");
  assert.equal(step(["voter", "voter", "none"], false).kind, "shrink");
  assert.equal(step(["voter", "voter", "learner"], false).kind, "shrink");
});

test("three voters keep their votes while one is down", () => {
  assert.equal(step(["voter", "voter", "voter"], false).kind, "none");
});

test("the roster follows etcd after a head has stopped between the two changes", () => {
  assert.deepEqual(decideSeats(roster("voter", "learner", "none"), etcd("voter", "voter"), true), {
    kind: "record",
    members: roster("voter", "voter", "none"),
  });
  assert.deepEqual(decideSeats(roster("voter", "voter", "voter"), etcd("voter"), true), {
    kind: "record",
    members: roster("voter", "none", "none"),
  });
  assert.equal(decideSeats(roster("voter", "none", "none"), etcd("voter", "learner"), true).kind, "shrink");
});

test("the failure of an earlier seat does not end the attempt to give a member a vote", async () => {
  const failureAfterReportOf = async (seatId: string | undefined) => {
    const members = roster("voter", "learner", "none");
    const machine = {
      membership: () => ({ self: members[0], roster: { members } }),
      observe: () => ({ seatId, etcd: { problem: "etcd died", hasFailed: true }, unreachable: [] }),
      etcd: {
        get: async () => [],
        call: async () => ({ header: { member_id: members[0].name }, members: etcd("voter", "learner") }),
      },
    };
    const seats = new Seats(machine, generateDataKey(), silentLog);
    await seats.step();
    return seats.failure;
  };
  assert.equal(await failureAfterReportOf("earlier"), undefined);
  assert.match(await failureAfterReportOf("0"), /could not get a vote: etcd died/);
});
