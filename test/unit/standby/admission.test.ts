import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { admit, type JoinRequest } from "../../../server/standby/admission.ts";
import { generateMemberKey, memberIdOf, publicKeyOf } from "../../../server/standby/certificates.ts";
import { createInvitations, parseInvitation } from "../../../server/standby/invitation.ts";
import type { Roster } from "../../../server/standby/membership.ts";
import { found, foundingRoster } from "../../../server/standby/transitions.ts";
import type { Ipv4 } from "../../../server/base/lib/ipv4.ts";
import { provisionVersion } from "../../../server/paths.ts";
import { serveHead } from "../../support/head/served-head.ts";

/** Returns a function that asks a first member to admit a witness. */
async function invitingHead(t: TestContext) {
  const site = (await serveHead(t)).core.useCases.heads.site();
  const key = generateMemberKey();
  const self = {
    id: memberIdOf(publicKeyOf(key)),
    name: "head1",
    role: "head",
    address: "10.9.0.2" as Ipv4,
  } as const;
  const { stored, invitations } = createInvitations(self, ["witness"], Date.now() + 3_600_000);
  let roster: Roster = { ...foundingRoster(self, 0, 3000), invitations: stored };
  const membership = () => ({ cluster: "head1", self, roster });
  found(site.config.stateDirectory, key, membership());
  const seats = {
    update: async (change: (current: Roster) => Partial<Roster>) =>
      (roster = { ...roster, ...change(roster) }),
  };
  const request: JoinRequest = {
    secret: parseInvitation(invitations[0]?.invitation ?? "").secret,
    name: "witness",
    role: "witness",
    address: "192.0.2.4" as Ipv4,
    publicKey: publicKeyOf(generateMemberKey()),
    version: provisionVersion,
    nowMs: Date.now(),
    commit: true,
  };
  const etcdVersion = async () => "3.5";
  const ask = (change: Partial<JoinRequest> = {}) =>
    admit({ ...request, ...change }, { site, seats, membership, etcdVersion });
  return { ask, names: () => roster.members.map(({ name }) => name) };
}

test("another version or a clock that is far off is refused, and does not use the invitation", async (t) => {
  const { ask, names } = await invitingHead(t);
  await assert.rejects(ask({ version: "0.0.1" }), /witness has Provision 0\.0\.1, but head1 runs/);
  await assert.rejects(
    ask({ nowMs: Date.now() - 7_200_000 }),
    /the clock of witness is 2 ?h.* behind that of head1/,
  );
  assert.equal((await ask({ commit: false })).granted, undefined);
  assert.deepEqual(names(), ["head1"]);
  await ask();
  assert.deepEqual(names(), ["head1", "witness"]);
});

test("an interrupted join can be repeated with the same key, but not with another", async (t) => {
  const { ask, names } = await invitingHead(t);
  await ask();
  assert.ok((await ask()).granted);
  await assert.rejects(ask({ publicKey: publicKeyOf(generateMemberKey()) }), /has already been used/);
  assert.deepEqual(names(), ["head1", "witness"]);
});

test("a witness gets neither the configuration nor the heads' keys", async (t) => {
  const { site, granted } = await (await invitingHead(t)).ask();
  assert.equal(site, undefined);
  assert.ok(granted);
  assert.equal(granted.credentials.secrets, undefined);
});
