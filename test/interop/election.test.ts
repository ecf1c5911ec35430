// The client of etcd and the term, when members of etcd are slow, stale or have lost data.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Election } from "../../server/standby/election.ts";
import type { EtcdClient, Outcome } from "../../server/standby/etcd-client.ts";
import { keys } from "../../server/standby/keys.ts";
import { cannotWriteError, type Term } from "../../server/standby/term.ts";
import { startLoopbackEtcd } from "../support/standby/loopback-etcd.ts";
import { until } from "../support/general/until.ts";

const { signal } = new AbortController();

async function winTerm(etcd: EtcdClient, takeoverMs = 600_000): Promise<Term> {
  const election = new Election(etcd, { name: "head1", takeoverMs });
  await election.observe(signal);
  return (await election.claim(signal))?.term ?? assert.fail("the term is taken");
}

test("the client avoids its own member while that is silent, and then returns to it", async (t) => {
  const createLink = await startLoopbackEtcd(t);
  const own = await createLink(1000, await createLink(1000));
  const read = (): Promise<boolean> => own.etcd.get({ key: "a" }).then(Boolean, () => false);
  own.drop = "requests";
  await until("the other member", read);
  await until("a read that avoids the silent member", async () => {
    own.bytes = 0;
    return (await read()) && own.bytes === 0;
  });
  own.drop = undefined;
  await until("the return", async () => (await read()) && own.bytes > 0);
});

test("a member that is behind does not hide the current term", async (t) => {
  const { etcd } = await (await startLoopbackEtcd(t))(10_000);
  const election = new Election(etcd, { name: "head2", takeoverMs: 600_000 });
  const transact = t.mock.method(etcd, "transact");
  await election.observe(signal);
  const stale = transact.mock.calls[0]?.result as Promise<Outcome>;
  const term = await winTerm(etcd);
  t.after(() => term.release());
  await election.observe(signal);
  transact.mock.mockImplementationOnce(() => stale);
  await election.observe(signal);
  assert.equal(election.isVacant(), false);
});

test("a write is not acknowledged after etcd has lost an earlier one", async (t) => {
  const { etcd } = await (await startLoopbackEtcd(t))(10_000);
  const term = await winTerm(etcd);
  t.after(() => term.release());
  await term.commit([{ put: "one", value: "" }]);
  await etcd.transact({ run: [{ delete: { key: "one" } }, { put: keys.commits, value: "0" }] });
  await assert.rejects(term.commit([{ put: "two", value: "" }]), /etcd has lost/);
  assert.equal(term.holds(), false);
});

test("a commit that etcd refuses is reported, and ends the term although heartbeats succeed", async (t) => {
  const { etcd } = await (await startLoopbackEtcd(t))(2000);
  const term = await winTerm(etcd, 1000);
  t.after(() => term.release());
  const errors: unknown[] = [];
  term.onError = (error) => errors.push(error);
  const tooMany = Array.from({ length: 200 }, (_, index) => ({ put: `key${index}`, value: "" }));
  const commits = [term.commit(tooMany), term.commit([{ put: "later", value: "" }])];
  await Promise.all(
    commits.map((commit) => assert.rejects(commit, /does not accept a change.*too many operations/)),
  );
  assert.match(errors.join(), /too many operations/);
});

test("a full etcd ends the term with etcd's reason, and does not suggest force", async (t) => {
  const { etcd } = await (await startLoopbackEtcd(t))(2000);
  const term = await winTerm(etcd, 1000);
  t.after(() => term.release());
  const { header } = await etcd.call<{ header: { member_id: string } }>("/v3/maintenance/status", {});
  await etcd.call("/v3/maintenance/alarm", {
    action: "ACTIVATE",
    alarm: "NOSPACE",
    memberID: header.member_id,
  });
  await until("the end of the term", () => term.ended.aborted);
  const { message, hint } = term.ended.reason;
  assert.match(message, /etcd refuses .* database space exceeded/);
  assert.doesNotMatch(hint, /force/);
  assert.equal(cannotWriteError(term.heartbeatError).message, message);
});

/** Lets a term ask an election for promises, as the heads do through their channel. `answers` has the results. */
function connect(term: Term, standby: Election, memberId: string): { answers: boolean[]; isCut: boolean } {
  const link = { answers: [] as boolean[], isCut: false };
  term.partner = {
    memberId: () => memberId,
    isQuiet: () => link.answers.at(-1) === true,
    ask: async (termId) => {
      const isPromised = !link.isCut && standby.promise(termId);
      link.answers.push(isPromised);
      return isPromised;
    },
  };
  return link;
}

test("the standby's promises replace the writes, and bind it until the active head has stopped", async (t) => {
  const createLink = await startLoopbackEtcd(t);
  const [first, { etcd }] = [await createLink(2000), await createLink(2000)];
  const term = await winTerm(first.etcd, 2000);
  t.after(() => term.release());
  const standby = new Election(etcd, { name: "head2", takeoverMs: 2000 }, "id2");
  await standby.observe(signal);
  assert.equal(standby.promise("another term"), false);
  const link = connect(term, standby, "id2");
  const heartbeat = async (): Promise<number | undefined> =>
    (await etcd.get({ key: keys.heartbeat }))[0]?.revision;
  const hasNoWrites = async (): Promise<boolean> => {
    const [revision, { length }] = [await heartbeat(), link.answers];
    await until("more promises than fit into the takeover time", () => link.answers.length > length + 9);
    return (await heartbeat()) === revision;
  };
  await until("a promise", () => link.answers.at(-1) === true);
  await standby.observe(signal);
  // A head that was replaced while it was cut off gets no heartbeats, and must not take that for a failure.
  const replaced = new Election(etcd, { name: "head3", takeoverMs: 2000 }, "id3");
  await replaced.observe(signal);
  await until("heartbeats without writes", hasNoWrites);
  assert.deepEqual([term.holds(), standby.isVacant(), replaced.isVacant()], [true, false, false]);

  link.isCut = true;
  const revision = await heartbeat();
  await until("a write in place of the promise", async () => (await heartbeat()) !== revision);

  // The standby still responds, but a head without a majority must not ask it.
  link.isCut = false;
  await until("a promise", () => link.answers.at(-1) === true);
  first.drop = "requests";
  await until("the vacant term", () => standby.observe(signal).then(() => standby.isVacant()));
  assert.equal(term.holds(), false);
  const [leader] = await etcd.get({ key: keys.leader });
  const claim = standby.claim(signal);
  assert.equal(standby.promise(JSON.parse(String(leader?.value)).id), false);
  const victory = await claim;
  await victory?.term.release();
  assert.equal(victory?.waitMs, 0);
});
