import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { execa } from "execa";
import { temporaryDirectory } from "../general/temporary.ts";
import { until } from "../general/until.ts";

const password = "s3cret-pw";

/** Connects the simulator's serial-over-LAN port to a Unix socket, and retries while the machine is off. */
const relay = `
const net = require("node:net");
net.createServer((client) => {
  client.on("error", () => {});
  const attach = () => {
    if (client.destroyed) return;
    const machine = net.connect(process.argv[1], () => client.pipe(machine).pipe(client, { end: false }));
    machine.on("error", () => {}).on("close", () => setTimeout(attach, 100));
    client.removeAllListeners("end").on("end", () => { client.destroy(); machine.destroy(); });
  };
  attach();
}).listen(9003, "127.0.0.1");`;

const defects = [
  "sel_enable 0x20 100 0x0a",
  // The sensor PS1 is a power supply in the state "Failure detected". The record is that of IPMI 2.0, section 43.2.
  "sensor_add 0x20 0 1 0x08 0x6f",
  `main_sdr_add 0x20 0 0 0x51 2 30 0x20 0 1 10 1 0x67 0x40 0x08 0x6f 0x0f 0 0x0f 0 0x0f 0 0xc0 ${"0 ".repeat(10)}0xc3 0x50 0x53 0x31`,
  "sensor_set_event_support 0x20 0 1 enable scanning per-state 000000000001111 000000000001111 000000000001111 000000000001111",
  "sensor_set_bit 0x20 0 1 1 1 1",
  // This entry is an uncorrectable memory error.
  "sel_add 0x20 2 0 0 0 0 0x20 0 4 0x0c 0x53 0x6f 1 0xff 0xff",
];

/**
 * Runs OpenIPMI's simulated BMC on the loopback of a network namespace until the test ends. `chassis` is a shell script
 * that gets `get power`, `set power 1` and so on. `kgKey` and `guid` are 16 bytes in hexadecimal. Returns the arguments of `set-node` that describe the BMC.
 */
export async function startIpmiSimulator(
  t: TestContext,
  {
    namespace,
    chassis,
    serialSocket,
    kgKey,
    guid = "5a".repeat(16),
    hasDefects = false,
  }: {
    namespace: string;
    chassis: string;
    serialSocket: string;
    kgKey?: string;
    guid?: string;
    hasDefects?: boolean;
  },
): Promise<string[]> {
  const directory = temporaryDirectory(t);
  const write = (name: string, lines: readonly string[]): string => {
    writeFileSync(join(directory, name), `${lines.join("\n")}\n`, { mode: 0o700 });
    return join(directory, name);
  };
  const configuration = write("lan.conf", [
    'name "bmc"',
    "set_working_mc 0x20",
    "startlan 1",
    "addr 127.0.0.1 623",
    "priv_limit admin",
    "allowed_auths_admin md5",
    `guid ${guid}`,
    ...(kgKey === undefined ? [] : [`bmc_key ${kgKey}`]),
    "endlan",
    `chassis_control "${write("chassis", ["#!/bin/sh", chassis])}"`,
    'sol "tcp:127.0.0.1:9003" 115200',
    `user 2 true "admin" "${password}" admin 10 md5`,
  ]);
  const commands = write("commands", [
    "mc_setbmc 0x20",
    "mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02",
    ...(hasDefects ? defects : []),
    "mc_enable 0x20",
  ]);
  mkdirSync(join(directory, "state"));
  const inside = (...argv: string[]) => execa("ip", ["netns", "exec", namespace, ...argv], { reject: false });
  const start = async (listener: RegExp, ...argv: string[]): Promise<void> => {
    const child = inside(...argv);
    t.after(() => void child.kill("SIGKILL"));
    await until(`${argv[0]} to listen`, async () => listener.test((await inside("ss", "-lntu")).stdout));
  };
  await start(/127\.0\.0\.1:9003 /, process.execPath, "--input-type=commonjs", "-e", relay, serialSocket);
  await start(
    /127\.0\.0\.1:623 /,
    "ipmi_sim",
    "-c",
    configuration,
    "-f",
    commands,
    "-s",
    join(directory, "state"),
    "-n",
  );
  const settings = ["address=127.0.0.1", "user=admin", `password=@${write("password", [password])}`];
  if (kgKey !== undefined) settings.push(`kgKey=@${write("key", [`0x${kgKey}`])}`);
  return settings.flatMap((setting) => ["--setting", `bmc.${setting}`]);
}
