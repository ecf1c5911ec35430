// Runs in the namespace of an etcd member. It fills etcd until writes fail, maintains it, and prints what happened.
import { randomBytes } from "node:crypto";
import { readMemberTls } from "../../../server/standby/certificates.ts";
import { EtcdClient } from "../../../server/standby/etcd-client.ts";
import { maintainEtcd } from "../../../server/standby/maintenance.ts";
import { etcdEndpoints } from "../../../server/standby/membership.ts";
import { requireMembership } from "../../../server/standby/witness.ts";
import { messageOf } from "../../../server/base/lib/errors.ts";
import { silentLog } from "../../../server/base/lib/log.ts";
import { scaled } from "../general/time-limit.ts";
import { until } from "../general/until.ts";

const [stateDirectory = ""] = process.argv.slice(2);
const membership = requireMembership(stateDirectory);
const tls = readMemberTls(stateDirectory);
const etcd = new EtcdClient({ endpoints: () => etcdEndpoints(membership), tls, timeoutMs: scaled(30_000) });
const write = (): Promise<string | undefined> =>
  etcd
    .call("/v3/kv/put", { key: btoa("key"), value: randomBytes(256 * 1024).toString("base64") })
    .then(() => undefined, messageOf);

await until("etcd", async () => (await write()) === undefined);
let refusal: string | undefined;
for (let count = 0; count < 200 && refusal === undefined; count += 1) refusal = await write();
const health = await maintainEtcd(etcd, membership, silentLog);
console.log(JSON.stringify({ refusal, health, laterRefusal: await write() }));
etcd.close();
