import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { test } from "node:test";
import { followHead } from "../../../../agent/membership/head-role.ts";
import { Members } from "../../../../agent/membership/members.ts";
import type { Membership } from "../../../../common/membership.ts";
import { makeAuthority } from "../../../../server/nodes/trust/authority.ts";
import { identity } from "../../../support/mesh-scene.ts";

const membership: Membership = {
  version: "1",
  keys: [{ id: 1, key: "5a".repeat(32) }],
  members: [],
  users: { uidMin: 1000, uidMax: 60_000 },
};

test("the head's agent takes its identity, with number and boot as certified, and the members, until the head says no more", async () => {
  const { certificate, key, authority } = identity({ id: 0, name: "pc1", boot: 77 }, makeAuthority());
  const lines = [{ identity: { certificate, key, authority } }, { membership }].map((line) =>
    JSON.stringify(line),
  );
  const members = new Members();
  const said: string[] = [];
  // A line comes in pieces.
  const text = `${lines.join("\n")}\n`;
  await followHead(Readable.from([text.slice(0, 100), text.slice(100)]), members, (line) => said.push(line));
  assert.deepEqual(members.own, { id: 0, name: "pc1", boot: 77, certificate, key, authority });
  assert.deepEqual(members.current, membership);
  assert.deepEqual(said, []);
});

test("what it does not understand is said and passed over, without the key that may be in it", async () => {
  const { certificate, key, authority } = identity({ id: 0, name: "pc1", boot: 77 }, makeAuthority());
  const broken = JSON.stringify({ identity: { certificate: "none", key, authority } });
  const members = new Members();
  const said: string[] = [];
  const input = Readable.from([`${broken}\n${broken.slice(0, -2)}\n${JSON.stringify({ membership })}\n`]);
  await followHead(input, members, (line) => said.push(line));
  assert.equal(members.own, undefined);
  assert.deepEqual(members.current, membership);
  assert.equal(said.length, 2);
  const secret = key.split("\n")[1] ?? "";
  assert.ok(secret.length > 40 && !said.join("\n").includes(secret.slice(0, 10)), said.join("\n"));
  assert.ok(certificate.length > 0);
});
