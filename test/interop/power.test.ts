import assert from "node:assert/strict";
import { once } from "node:events";
import { appendFileSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { writeSyntheticImage } from "../../server/features/test-beds/simulate/synthetic-image.ts";
import { provisionCommand } from "../../server/paths.ts";
import { createHeadProcess } from "../support/head/head-process.ts";
import { startIpmiSimulator } from "../support/hardware/ipmi-simulator.ts";
import { startReportingNodes } from "../support/netboot/reporting-nodes.ts";
import { hardwareWith } from "../support/nodes/health-scene.ts";
import { createRack } from "../support/network/netns.ts";
import { RedfishMock } from "../support/hardware/redfish-mock.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

test("DMTF's redfishtool can use the Redfish mock", async (t) => {
  const mock = await new RedfishMock().listen(t);
  const login = [
    "-r",
    `127.0.0.1:${mock.port}`,
    "-S",
    "Always",
    "-u",
    "admin",
    "-p",
    RedfishMock.password,
    "-T",
    "60",
  ];
  const tool = (line: string) =>
    execa("redfishtool", [...login, "-A", "Session", "Systems", "-1", ...line.split(" ")], {
      env: { no_proxy: "*" },
    });
  assert.equal(JSON.parse((await tool("get")).stdout).PowerState, "On");
  for (const line of ["reset ForceOff", "setBootOverride Once Pxe", "reset On"]) await tool(line);
  assert.deepEqual(mock.switches, ["off", "on from Pxe"]);
  assert.equal(mock.tokens.size, 0);
});

const sushyScript = `
import json, sys, sushy
root = sushy.Sushy(sys.argv[1], username="admin", password=sys.argv[2], verify=False)
system = root.get_system()
print(json.dumps({
    "firmware": [[each.name, each.version] for each in root.get_update_service().firmware_inventory.get_members()],
    "settings": system.bios.attributes,
    "managers": [each.firmware_version for each in system.managers],
}))`;

test("sushy reads the mock's firmware versions and BIOS settings, and redfishtool its event log", async (t) => {
  const mock = await new RedfishMock().listen(t);
  const { resources } = mock;
  resources.logEvent("Critical", "Uncorrectable memory error in DIMM_A3", 60);
  const env = { no_proxy: "*" };
  const address = `127.0.0.1:${mock.port}`;
  const sushy = await execa(
    "/usr/bin/python3",
    ["-c", sushyScript, `https://${address}/redfish/v1`, RedfishMock.password],
    // A variable that names a certificate bundle would override `verify`.
    { env, extendEnv: false },
  );
  assert.deepEqual(JSON.parse(sushy.stdout), {
    firmware: Object.values(resources.firmware),
    settings: resources.settings,
    managers: ["7.10.30"],
  });
  // Debian's sushy has no class for log services.
  const login = ["-r", address, "-S", "Always", "-u", "admin", "-p", RedfishMock.password, "-T", "60"];
  const { stdout } = await execa(
    "redfishtool",
    [...login, "Systems", "-1", "Logs", "-i", "SEL", "--Entries"],
    { env },
  );
  assert.equal(JSON.parse(stdout).Members[0].Message, "Uncorrectable memory error in DIMM_A3");
});

test("a head controls machines by IPMI and Wake-on-LAN", timeLimit(300), async (t) => {
  const directory = temporaryDirectory(t);
  const rack = await createRack({ clients: [{ name: "sleeper", mac: "52:54:00:00:00:02" }] });
  t.after(rack.dispose);
  const head = createHeadProcess(rack, directory, { nfsBackend: "none" });
  t.after(() => head.stop("SIGKILL"));
  await head.start();
  const provision = async (...words: string[]): Promise<string> => {
    const { stdout, stderr, exitCode } = await head.provision(...words);
    assert.equal(exitCode, 0, stderr);
    return stdout;
  };
  const serialSocket = join(directory, "serial");
  const serial = createServer((socket) =>
    socket.on("error", () => {}).on("data", (typed) => socket.write(typed.toString().toUpperCase())),
  ).listen(serialSocket);
  t.after(() => serial.close().unref());
  const chassis = `cd ${directory}
case "$1 $2" in
  "get power") echo "power:$(cat power 2>/dev/null || echo 0)" ;;
  "get boot") echo "boot:$(cat boot 2>/dev/null || echo default)" ;;
  "set boot") [ ! -e refuse ] || { echo refused; exit 1; }; [ -e forget ] || echo "$3" >boot; echo "$*" >>calls ;;
  "set power") echo "$3" >power; echo "$*" >>calls ;;
  "set identify") [ ! -e "refuse-identify-\${3#* }" ] || { echo refused; exit 1; }; echo "$*" >>calls ;;
  "set shutdown") echo 0 >power; echo "$*" >>calls ;;
  *) echo "$*" >>calls ;;
esac`;
  // The key is not UTF-8, and has bytes that a shell treats specially.
  const kgKey = "ff255c2d80270a22245f6162c328fe0a";
  const bmc = await startIpmiSimulator(t, {
    namespace: rack.head.namespace,
    chassis,
    serialSocket,
    kgKey,
    hasDefects: true,
  });
  bmc.push("--setting", "bmc.privilege=operator");
  await provision("add-node", "n1", "--mac", "52:54:00:00:00:01", ...bmc);

  await t.test("on, cycle with a network boot, and status", async () => {
    assert.match(await provision("power", "on", "n1"), /n1 +powered on/);
    assert.match(await provision("power", "cycle", "n1", "--network-boot"), /n1 +power-cycled/);
    assert.match(await provision("power", "status", "n1"), /n1 +on/);
    const calls = readFileSync(join(directory, "calls"), "utf8");
    assert.equal(calls, "set power 1\nset boot pxe\nset power 0\nset power 1\n");
  });

  await t.test("the sensors and the event log", async () => {
    assert.match(await provision("bmc", "health", "n1"), /n1 +critical +PS1: Failure detected/);
    assert.match(await provision("bmc", "log", "n1"), /n1 .* critical +Memory #0x53: Uncorrectable ECC/);
  });

  await t.test("reset and shutdown", async () => {
    writeFileSync(join(directory, "calls"), "");
    assert.match(await provision("power", "reset", "n1"), /n1 +reset/);
    assert.match(await provision("power", "shutdown", "n1"), /n1 +shut down/);
    await provision("power", "on", "n1");
    const calls = readFileSync(join(directory, "calls"), "utf8");
    assert.equal(calls, "set reset 1\nset shutdown 1\nset power 1\n");
  });

  await t.test("the locator LED, also on a BMC that cannot keep it on", async () => {
    writeFileSync(join(directory, "calls"), "");
    assert.match(await provision("locate", "n1"), /^n1: locator LED on$/m);
    await provision("locate", "n1", "--off");
    writeFileSync(join(directory, "refuse-identify-1"), "");
    assert.match(await provision("locate", "n1"), /n1: locator LED on for 255 s/);
    const calls = readFileSync(join(directory, "calls"), "utf8");
    assert.equal(calls, "set identify 0 1\nset identify 0 0\nset identify 255 0\n");
    writeFileSync(join(directory, "refuse-identify-0"), "");
    const { stderr, exitCode } = await head.provision("locate", "n1");
    assert.match(stderr, /n1: ipmitool: Set Chassis Identify failed/);
    assert.equal(exitCode, 1);
  });

  for (const [habit, error] of [
    ["refuse", /Set Chassis Boot Parameter 5 failed/],
    ["forget", /has not kept it/],
  ] as const) {
    await t.test(`a BMC that would ${habit} the boot device leaves the machine running`, async () => {
      rmSync(join(directory, "boot"), { force: true });
      for (const name of ["calls", habit]) writeFileSync(join(directory, name), "");
      const { stderr, exitCode } = await head.provision("power", "cycle", "n1", "--network-boot");
      rmSync(join(directory, habit));
      assert.match(stderr, error);
      assert.equal(exitCode, 1);
      assert.doesNotMatch(readFileSync(join(directory, "calls"), "utf8"), /set power/);
    });
  }

  await t.test("the console carries bytes both ways, and Ctrl-] detaches", async () => {
    const attached = execa(provisionCommand, ["--config", head.config, "console", "n1"]);
    let shown = "";
    attached.stdout.on("data", (chunk) => (shown += chunk));
    await until("an echo", () => attached.stdin.write("x") && shown.includes("X"));
    attached.stdin.write("\r~.hello\r");
    await until("the typed line", () => shown.includes("~.HELLO"));
    const { stdout: processes } = await execa("ps", ["-eo", "args"]);
    assert.match(processes, /ipmitool .*-L OPERATOR .*sol activate/);
    assert.doesNotMatch(processes, new RegExp(`s3cret-pw|${kgKey}`));
    attached.stdin.write("\u001D");
    await attached;
    assert.match(await provision("console", "n1", "--log"), /^X+~\.HELLO/);
  });

  await t.test("a wrong password is explained", async () => {
    writeFileSync(join(directory, "wrong"), "wrong");
    await provision("set-node", "n1", "--setting", `bmc.password=@${join(directory, "wrong")}`);
    const { stderr, exitCode } = await head.provision("power", "off", "n1");
    assert.match(stderr, /n1: cannot log in to 127\.0\.0\.1 by IPMI/);
    assert.equal(exitCode, 1);
    assert.doesNotMatch(head.said(), /s3cret-pw/);
  });

  await t.test("Wake-on-LAN reaches a machine without an address", async () => {
    const sleeper = rack.client("sleeper");
    const capture = rack.spawn(
      sleeper,
      ["tcpdump", "-i", sleeper.device, "-c", "1", "-U", "-w", "-", "udp port 9"],
      {
        encoding: "latin1",
      },
    );
    await once(capture.stderr ?? assert.fail(), "data");
    await provision("add-node", "n2", "--mac", "52:54:00:00:00:02", "--setting", "bmc.driver=wol");
    assert.match(await provision("power", "on", "n2"), /power on requested/);
    const packet = Buffer.from(String((await capture).stdout), "latin1").toString("hex");
    assert.match(packet, /f{12}(?:525400000002){16}$/);
    assert.match((await head.provision("power", "off", "n2")).stderr, /can only power a machine on/);
  });
});

test("an IPMI BMC with the GUID of another running node switches nothing", timeLimit(300), async (t) => {
  const directory = temporaryDirectory(t);
  const rack = await createRack({ clients: [{ name: "nodes", address: "10.77.0.9/24" }] });
  t.after(rack.dispose);
  const head = createHeadProcess(rack, directory, { nfsBackend: "none" });
  t.after(() => head.stop("SIGKILL"));
  appendFileSync(head.config, "boot: { natAddresses: [10.77.0.9] }\n");
  writeSyntheticImage(join(directory, "images"), "debian-13", 4096);
  await head.start();
  const power = join(directory, "power");
  writeFileSync(power, "1\n");
  const bmc = await startIpmiSimulator(t, {
    namespace: rack.head.namespace,
    chassis: `if [ "$1" = get ]; then echo "power:$(cat ${power})"; else echo "$3" >${power}; fi`,
    serialSocket: join(directory, "serial"),
    // These are the bytes of the UUID below in the order that IPMI specifies.
    guid: "030201efec3c449a184e3d7ba0521c6f",
  });
  const mac = "52:54:00:00:00:02";
  await head.provision("add-node", "n1", "--mac", "52:54:00:00:00:01", ...bmc);
  await head.provision("add-node", "n2", "--mac", mac);
  const hardware = { ...hardwareWith(), uuid: "6f1c52a0-7b3d-4e18-9a44-3cecef010203" };
  const nodes = [{ mac, busy: 0, report: { hardware } }];
  await startReportingNodes(rack, rack.client("nodes"), { base: "http://10.77.0.1:8080", directory, nodes });

  const { stderr, exitCode } = await head.provision("power", "off", "n1");
  assert.match(stderr, /n1: its BMC reports the UUID of n2, which is up/);
  assert.deepEqual([exitCode, readFileSync(power, "utf8")], [1, "1\n"]);
  assert.match((await head.provision("check-rack", "n1")).stdout, /BMC address.*the BMC of n2/);
  await head.provision("power", "off", "n1", "--force");
  assert.equal(readFileSync(power, "utf8"), "0\n");
});
