import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLog } from "../../../server/base/lib/log.ts";
import { type EtcdClient, EtcdError } from "../../../server/standby/etcd-client.ts";
import { Growth, maintainEtcd } from "../../../server/standby/maintenance.ts";
import { foundingRoster } from "../../../server/standby/transitions.ts";
import { pairMachines } from "../../support/standby/etcd-members.ts";

const self = { ...pairMachines[2], id: "witness" };
const membership = { cluster: "test", self, roster: foundingRoster(self, 0, 3000) };

/** Like etcd, it reports its status even while its disk hangs. */
function etcdWith(state: { mebibytes: number; hangs?: boolean }, calls: string[] = []): EtcdClient {
  const call = async (path: string): Promise<object> => {
    calls.push(path);
    const bytes = String(state.mebibytes * 1024 ** 2);
    if (path === "/v3/maintenance/status")
      return { header: { member_id: "1", revision: "9" }, leader: "1", dbSize: bytes, dbSizeInUse: bytes };
    if (state.hangs === true) throw new EtcdError("no response");
    return {};
  };
  return { call } as EtcdClient;
}

test("a member whose disk hangs reports a problem", async () => {
  const problemOf = async (hangs: boolean) =>
    (await maintainEtcd(etcdWith({ mebibytes: 1, hangs }), membership, silentLog)).problem;
  assert.equal(await problemOf(false), undefined);
  assert.match((await problemOf(true)) ?? "", /does not keep up/);
});

test("etcd is compacted when it has grown, and not because it is large", async () => {
  const growth = new Growth();
  const compacted: number[] = [];
  for (const mebibytes of [300, 300, 320, 340, 340, 100, 120, 140]) {
    const calls: string[] = [];
    await maintainEtcd(etcdWith({ mebibytes }, calls), membership, silentLog, growth);
    if (calls.includes("/v3/kv/compaction")) compacted.push(mebibytes);
  }
  assert.deepEqual(compacted, [340, 140]);
});
