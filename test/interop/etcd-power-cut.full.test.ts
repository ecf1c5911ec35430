import assert from "node:assert/strict";
import { test } from "node:test";
import { etcdProgram } from "../../server/standby/etcd-program.ts";
import { clientUrl, memberFiles } from "../../server/standby/membership.ts";
import { mountCuttableDisk } from "../support/head/cuttable-disk.ts";
import { createMembers } from "../support/standby/etcd-members.ts";
import { until } from "../support/general/until.ts";

test("a write that etcd has acknowledged survives a power cut", async (t) => {
  const { rack, members } = await createMembers(t, { count: 1 });
  const disk = await mountCuttableDisk("400M");
  t.after(() => disk.remove());
  const { host, stateDirectory, membership } = members[0] ?? assert.fail();
  const { file, args } = await etcdProgram(stateDirectory, process.env["PATH"] ?? "").command(membership);
  const start = () =>
    rack.spawn(host, [file, ...args, `--data-dir=${disk.directory}/etcd`], { stdio: "ignore" });
  const { certificate, key, authority } = memberFiles(stateDirectory);
  const curl = ["curl", "-fsS", "--noproxy", "*", "--cert", certificate, "--key", key, "--cacert", authority];
  const call = async (name: string, body: object): Promise<string> => {
    const argv = [...curl, "-d", JSON.stringify(body), `${clientUrl(membership.self)}/v3/kv/${name}`];
    let response = "";
    await until(name, () =>
      rack.exec(host, argv).then(
        ({ stdout }) => (response = stdout) !== "",
        () => false,
      ),
    );
    return response;
  };
  const first = start();
  await call("put", { key: btoa("key"), value: btoa("kept") });
  await disk.cut();
  first.kill("SIGKILL");
  await first;
  await disk.recover();
  void start();
  assert.equal(atob(JSON.parse(await call("range", { key: btoa("key") })).kvs[0].value), "kept");
});
