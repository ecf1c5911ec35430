// Two real heads while nothing happens, and a client with the kernel's TCP whose connections are open in a takeover.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { memberFiles } from "../../server/standby/membership.ts";
import { readOrEmpty } from "../../server/base/os/files.ts";
import { clientAddress, createHeadPair, type HeadPair } from "../support/standby/head-pair.ts";
import { until } from "../support/general/until.ts";

const driver = join(import.meta.dirname, "../support/standby/reconnecting-client-driver.ts");

/** Returns true if etcd commits nothing for one takeover time. */
async function isQuiet({ rack, witness: { member } }: HeadPair): Promise<boolean> {
  const { authority, certificate, key } = memberFiles(member.stateDirectory);
  const curl = ["curl", "-sSf", "--cacert", authority, "--cert", certificate, "--key", key, "--data", "{}"];
  const revision = async (): Promise<string> => {
    const { stdout } = await rack.exec(member.host, [
      ...curl,
      "https://10.77.0.4:7379/v3/maintenance/status",
    ]);
    return JSON.parse(stdout).header.revision;
  };
  const before = await revision();
  await sleep(member.membership.roster.takeoverMs);
  return (await revision()) === before;
}

test("an idle pair writes nothing to etcd, still copies files, and uses etcd while the standby is frozen", async (t) => {
  const pair = await createHeadPair(t, { nfsBackend: "none" });
  const { active, standby } = await pair.ready();
  await until("a pair that does not write", () => isQuiet(pair));
  writeFileSync(join(active.member.directory, "power"), "new");
  await until("the file", () => readOrEmpty(join(standby.member.directory, "power")) === "new");

  await standby.signal("SIGSTOP");
  assert.equal(await isQuiet(pair), false);
  await active.call("POST", "/api/v1/nodes", { range: "client", ip: [clientAddress] });
  await standby.signal("SIGCONT");
  await until("a pair that does not write again", () => isQuiet(pair));
  assert.equal(active.log.match(/"taking over"/g)?.length, 1);
  assert.doesNotMatch(standby.log, /"taking over"/);
});

test("a crash and a handover reset silent connections, and the NFS port never refuses a new one", async (t) => {
  const { rack, heads, ready } = await createHeadPair(t);
  const { active: first, standby: second } = await ready();
  // A head's own servers would close a silent connection. This one stands for any server at the moving address.
  const server = "net.createServer((socket) => socket.on('error', () => {})).listen(9000, '0.0.0.0')";
  for (const { member } of heads) void rack.spawn(member.host, [process.execPath, "-e", server]);
  const events: string[] = [];
  const argv = [process.execPath, driver, "10.77.0.1", "2049", "9000"];
  const { stdout } = rack.spawn(rack.client("client"), argv, { buffer: false });
  createInterface({ input: stdout as NodeJS.ReadableStream }).on("line", (line) => events.push(line));
  const connections = (count: number): Promise<void> =>
    until(`connection ${count} to each port`, () =>
      ["2049", "9000"].every((port) => events.filter((each) => each === `${port} connected`).length >= count),
    );
  await connections(1);

  // A standby fetches the connections when it starts, so the test need not wait for the next time.
  await second.stop();
  await ready();
  await first.crash();
  await connections(2);

  await first.member.setLink("up");
  void rack.spawn(first.member.host, [process.execPath, "-e", server]);
  await ready();
  await until("the handover", () =>
    second.call("POST", "/api/v1/heads/handover", {}).then(Boolean, () => false),
  );
  await connections(3);
  assert.deepEqual(
    events.filter((each) => each.endsWith("refused")),
    [],
  );
  await ready();
  for (const { member } of heads)
    assert.doesNotMatch((await rack.exec(member.host, ["ip", "rule"])).stdout, /blackhole/);
});
