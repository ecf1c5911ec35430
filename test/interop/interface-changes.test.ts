import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import type { WhyResponse } from "../../server/state/model/responses/boots.ts";
import type { StatusResponse } from "../../server/state/model/responses/head.ts";
import { createHeadProcess } from "../support/head/head-process.ts";
import { readFromHead } from "../support/head/head-socket.ts";
import { createRack } from "../support/network/netns.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { leaseByUdhcpc } from "../support/dhcp/udhcpc.ts";
import { until } from "../support/general/until.ts";

test("the head follows its interface through every change", async (t) => {
  const directory = temporaryDirectory(t);
  const rack = await createRack({ clients: [{ name: "a", address: "10.77.0.5/24" }] });
  const head = createHeadProcess(rack, directory, { ipv6: { address: "fd77::1" }, headAgent: true });
  t.after(async () => {
    await head.stop("SIGKILL");
    await rack.dispose();
  });
  const client = rack.client("a");
  const ip = async (...commands: string[]): Promise<void> =>
    void (await rack.exec(rack.head, ["ip", "-batch", "-"], { input: `${commands.join("\n")}\n` }));
  const addIpv4 = "address add 10.77.0.1/24 brd + dev br0";
  const addIpv6 = "address replace fd77::1/64 dev br0 nodad";
  const createBridge = [
    "link add br0 index 77 address 52:54:00:77:ff:01 type bridge forward_delay 0",
    "link set br0p0 master br0",
    "link set br0 up",
    addIpv4,
    addIpv6,
  ];
  const read = <T>(path: string): Promise<T> => readFromHead<T>(join(directory, "api.sock"), path);
  const part = async (name: string): Promise<StatusResponse["parts"][number] | undefined> =>
    (await read<StatusResponse>("/api/v1/status")).parts.find((each) => each.name === name);
  const reports = (name: string, expected: RegExp): Promise<void> =>
    until(`${name} reports ${expected}`, async () => {
      const found = await part(name).catch(() => undefined);
      return expected.test(`${found?.state}: ${found?.detail}`);
    });
  const fetches = async (url: string): Promise<boolean> => {
    const curl = ["curl", "-sf", "--noproxy", "*", "-m", "5", "-o", "/dev/null", url];
    return (await rack.exec(client, curl, { reject: false })).exitCode === 0;
  };
  const serves = async (): Promise<void> => {
    await until("all services run", async () => {
      const { running, parts } = await read<StatusResponse>("/api/v1/status");
      return running && parts.every(({ state }) => state === "running");
    });
    assert.match(await leaseByUdhcpc(rack, "a"), /^10\.77\.0\.2/);
    await until("TFTP", () => fetches("tftp://10.77.0.1/undionly.kpxe"));
    await until("HTTP", () => fetches("http://10.77.0.1:8080/grub/grub.cfg"));
    await until("HTTP over IPv6", () => fetches("http://[fd77::1]:8080/grub/grub.cfg"));
    const output = async (...argv: string[]): Promise<string> => (await rack.exec(rack.head, argv)).stdout;
    await until("DHCPv6 and router discovery have joined their groups", async () => {
      const groups = await output("ip", "-6", "maddress", "show", "dev", "br0");
      return /ff02::1:2\b/.test(groups) && /ff02::2\b/.test(groups);
    });
    await until("the conflict probe listens", async () =>
      (await output("ss", "--packet", "--all")).includes("arp:br0"),
    );
  };
  await rack.exec(client, ["ip", "address", "add", "fd77::5/64", "dev", "eth0", "nodad"]);
  await ip("link delete br0");

  await t.test("it stops cleanly while it waits for the interface", async () => {
    const ended = assert.rejects(head.start(), /waiting up to 60 s for interface br0/);
    await until("the head waits", () => head.said().includes("waiting up to"));
    await head.stop();
    await ended;
  });

  await t.test("it starts before the interface exists, and without a carrier", async () => {
    const started = head.start({ groups: true, flags: ["--interface-timeout", "600"] });
    await reports("dhcp", /^starting: .*no network interface br0/);
    const { running, starting } = await read<StatusResponse>("/api/v1/status");
    assert.deepEqual({ running, starting }, { running: false, starting: true });
    await ip("link set br0p0 down", ...createBridge);
    await started;
    await reports("dhcp", /^running: .*br0 has no carrier/);
    await ip("link set br0p0 up");
    await serves();
  });

  await t.test("the interface is deleted and recreated", async () => {
    await ip("link delete br0");
    for (const name of ["dhcp", "proxy-dhcp", "dhcp6", "tftp", "http", "nfs", "agent"])
      await reports(name, /^failed: .*no network interface br0/);
    const { summary } = await read<WhyResponse>(`/api/v1/why/${client.mac}`);
    assert.match(summary, /cannot reach the head: .*no network interface br0/);
    await ip(...createBridge);
    await serves();
  });

  await t.test("it is recreated at once with the same index and MAC address", async () => {
    await ip("link delete br0", ...createBridge);
    await serves();
  });

  await t.test("a renamed interface is not served", async () => {
    await ip("link set br0 down", "link set br0 name other0", "link set other0 up");
    await reports("tftp", /^failed: .*no network interface br0/);
    await until("HTTP is closed", async () => !(await fetches("http://10.77.0.1:8080/grub/grub.cfg")));
    await ip("link set other0 down", "link set other0 name br0", "link set br0 up", addIpv6);
    await serves();
  });

  await t.test("it goes down and up, and loses its IPv6 address", async () => {
    await ip("link set br0 down");
    await reports("dhcp", /^failed: .*br0 is down/);
    await ip("link set br0 up");
    await reports("dhcp6", /^failed: .*fd77::1 is not an address of br0/);
    await reports("dhcp", /^running/);
    await ip(addIpv6);
    await serves();
  });

  await t.test("its address changes, and another server takes the TFTP port meanwhile", async () => {
    await ip("address delete 10.77.0.1/24 dev br0", "address add 10.77.0.2/24 dev br0");
    await reports("tftp", /^failed: .*10\.77\.0\.1 is not an address of br0, which has 10\.77\.0\.2/);
    const listeners = async (): Promise<string> =>
      (await rack.exec(rack.head, ["ss", "-Hlun", "sport = :69"])).stdout;
    await until("the port is free", async () => (await listeners()) === "");
    const flags = "--no-daemon --conf-file=/dev/null --port=0 --pid-file= --user=root --enable-tftp";
    const other = rack.spawn(rack.head, ["dnsmasq", ...flags.split(" "), `--tftp-root=${directory}`]);
    await until("the port is taken", async () => (await listeners()) !== "");
    await ip("address delete 10.77.0.2/24 dev br0", addIpv4);
    await reports("tftp", /^failed: .*port 69 is already in use by dnsmasq/);
    other.kill("SIGKILL");
    await serves();
  });

  await t.test("NFS and the agent were never restarted, and still listen", async () => {
    assert.deepEqual(
      [(await part("nfs"))?.counters["restarts"], (await part("agent"))?.counters["restarts"]],
      [0, 0],
    );
    for (const port of [2049, 7946])
      await until(`port ${port}`, async () => {
        const connect = ["bash", "-c", `exec 3<>/dev/tcp/10.77.0.1/${port}`];
        return (await rack.exec(client, connect, { reject: false })).exitCode === 0;
      });
    await head.stop();
  });
});
