import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import type { StatusResponse } from "../../server/state/model/responses/head.ts";
import { createHeadProcess } from "../support/head/head-process.ts";
import { readFromHead } from "../support/head/head-socket.ts";
import { createRack, type Rack } from "../support/network/netns.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { leaseByUdhcpc } from "../support/dhcp/udhcpc.ts";
import { until } from "../support/general/until.ts";

/** Starts dnsmasq on the head's machine as libvirt does, and returns the function that stops it. */
async function startDnsmasq(rack: Rack, ...flags: string[]): Promise<() => Promise<void>> {
  const base = "--no-daemon --conf-file=/dev/null --port=0 --leasefile-ro --pid-file= --user=root";
  const dhcp =
    "--except-interface=lo --no-ping --dhcp-range=10.88.0.100,10.88.0.150 --dhcp-range=fd88::10,fd88::20";
  const child = rack.spawn(rack.head, ["dnsmasq", ...`${base} ${dhcp}`.split(" "), ...flags]);
  let output = "";
  child.stderr?.on("data", (text: Buffer) => (output += text.toString()));
  await until("dnsmasq starts or fails", () => /IP range|failed/.test(output));
  assert.doesNotMatch(output, /failed/);
  return async () => {
    child.kill("SIGKILL");
    await child;
  };
}

test("the head shares the DHCP ports with dnsmasq on another bridge, but not on its own", async (t) => {
  const directory = temporaryDirectory(t);
  const rack = await createRack({
    networks: [
      { name: "br0", address: "10.77.0.1/24" },
      { name: "virbr0", address: "10.88.0.1/24" },
      { name: "virbr1", address: "10.89.0.1/24" },
    ],
    clients: ["node", { name: "guest", network: "virbr0" }],
  });
  await rack.exec(rack.head, ["ip", "address", "add", "fd77::1/64", "dev", "br0", "nodad"]);
  const head = createHeadProcess(rack, directory, { nfsBackend: "none", ipv6: { address: "fd77::1" } });
  t.after(async () => {
    await head.stop("SIGKILL");
    await rack.dispose();
  });
  const bothServe = async (): Promise<void> => {
    assert.match(await leaseByUdhcpc(rack, "node"), /^10\.77\.0\.2/);
    assert.match(await leaseByUdhcpc(rack, "guest"), /^10\.88\.0\.1/);
  };
  const dhcpStatus = async (): Promise<string> => {
    const { parts } = await readFromHead<StatusResponse>(join(directory, "api.sock"), "/api/v1/status");
    const dhcp = parts.find(({ name }) => name === "dhcp");
    return `${dhcp?.state}: ${dhcp?.detail}`;
  };

  await t.test("dnsmasq on the head's interface keeps the head from starting", async () => {
    const stop = await startDnsmasq(rack, "--bind-dynamic", "--interface=br0");
    await assert.rejects(head.start(), /port \d+ is already in use by dnsmasq/);
    await stop();
  });

  await t.test("the head starts after a dnsmasq that serves two other bridges", async () => {
    const stop = await startDnsmasq(rack, "--bind-dynamic", "--interface=virbr0", "--interface=virbr1");
    await head.start();
    await bothServe();
    await until("status names dnsmasq", async () =>
      /^running: .*dnsmasq.* all interfaces/.test(await dhcpStatus()),
    );
    await stop();
  });

  for (const mode of ["--bind-dynamic", "--bind-interfaces"]) {
    await t.test(`dnsmasq ${mode} starts after the head`, async () => {
      const stop = await startDnsmasq(rack, mode, "--interface=virbr0");
      await bothServe();
      await stop();
    });
  }

  await t.test("status and doctor report a dnsmasq that starts on the head's interface", async () => {
    const stop = await startDnsmasq(rack, "--bind-dynamic", "--interface=br0");
    const rival = /dnsmasq \(process \d+\) also serves port 67 on br0/;
    await until("status names dnsmasq", async () => rival.test(await dhcpStatus()));
    assert.match(await dhcpStatus(), /^failed/);
    const doctor = [join(import.meta.dirname, "../../scripts/provision"), "--config", head.config, "doctor"];
    const { stdout } = await rack.exec(rack.head, doctor, { reject: false });
    assert.match(stdout, /port 67 +dnsmasq \(process \d+\) also serves/);
    await stop();
    await until("status recovers", async () => (await dhcpStatus()).startsWith("running"));
  });
});
