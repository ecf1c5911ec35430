import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { TestContext } from "node:test";
import type { PowerDriver } from "../../../../server/state/model/power.ts";
import type { PowerRequest } from "../../../../server/state/model/requests.ts";
import type { Bmc } from "../../../../server/state/model/settings/bmc.ts";
import { createPowerDrivers } from "../../../../server/nodes/power/drivers.ts";
import { type PowerOutcome, PowerSwitch } from "../../../../server/nodes/power/switching.ts";
import { type PowerTiming, TimeLimit } from "../../../../server/nodes/power/timing.ts";
import { nodeOf, ownNetwork } from "../../../support/dhcp/dhcp-scene.ts";
import { RedfishMock } from "../../../support/hardware/redfish-mock.ts";
import { type ServedHead, serveHead } from "../../../support/head/served-head.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { provisionOrThrow } from "../../cli/in-process.ts";

type Change = Omit<PowerRequest, "range">;
type Options = Bmc & { timing?: Partial<PowerTiming>; abandoned?: AbortSignal };

/** Short waits, and limits that only a hang reaches. */
const quick: PowerTiming = {
  statusMs: 60_000,
  changeMs: 60_000,
  powerOnMs: 10_000,
  requestMs: 60_000,
  pollMs: 10,
  settleMs: 30_000,
};

/** Carries out a change with a driver, without a head. */
export async function switchWith(
  driver: PowerDriver,
  change: Change,
  { timing: shorter, abandoned = new AbortController().signal, ...bmc }: Options = {},
): Promise<PowerOutcome> {
  const timing = { ...quick, ...shorter };
  using limit = new TimeLimit(timing.changeMs);
  const control = driver.control({
    node: nodeOf("n1", "10.77.0.11", []),
    bmc: { address: "127.0.0.1", user: "admin", password: RedfishMock.password, ...bmc },
    firmware: bmc.firmware,
    acceptCertificate: false,
    signal: limit.signal,
  });
  const { silenceHint } = driver;
  const outcome = await new PowerSwitch(control, { timing, limit, abandoned, silenceHint }).change(change);
  await control.close?.();
  return outcome;
}

export function switchMock(
  t: TestContext,
  mock: RedfishMock,
  change: Change,
  options: Options = {},
): Promise<PowerOutcome> {
  const site = { file: "/nowhere", stateDirectory: temporaryDirectory(t), networks: [ownNetwork] } as const;
  const { redfish } = createPowerDrivers(site, { ...quick, ...options.timing });
  return switchWith(redfish, change, { port: mock.port, system: "1", ...options });
}

/** Returns a head with one node for each mock, from n1 on. */
export async function headWith(t: TestContext, ...mocks: RedfishMock[]): Promise<ServedHead> {
  const head = await serveHead(t);
  const password = head.write("password", `${RedfishMock.password}\r\n`);
  const settings = ["driver=redfish", "address=127.0.0.1", "user=admin", `password=@${password}`];
  await head.run("add-group", "rack", ...settings.flatMap((each) => ["--setting", `bmc.${each}`]));
  for (const [index, mock] of mocks.entries()) {
    await mock.listen(t);
    await head.run("add-node", `n${index + 1}`, "--group", "rack", "--setting", `bmc.port=${mock.port}`);
  }
  return head;
}

/** A switched PDU. Each outlet is a file. An action waits while the file `ACTION-NODE.hold` exists. */
const pdu = `#!/bin/sh
cd "$(dirname "$0")"
[ "$BMC_PASSWORD" = hunter2 ] || { echo "bad password $BMC_PASSWORD" >&2; exit 1; }
while [ -e "$1-$2.hold" ]; do touch "$1-$2.held"; sleep 0.1; done
case $1 in
  status) cat "$2" 2>/dev/null || echo off ;;
  console) echo "console of $2"; while read -r line; do eval "$line"; done ;;
  network-boot | reset) echo "$1 $2" >>calls ;;
  shutdown) echo "$1 $2" >>calls; echo off >"$2" ;;
  *) mkdir busy 2>/dev/null || touch overlap; echo "$1 $2" >>calls; echo "$1" >"$2"; sleep 0.1; rmdir busy; true ;;
esac
`;

/** Returns a head with the nodes n1 to n3 on the PDU. */
export async function rack(t: TestContext) {
  const head = await serveHead(t);
  const { config } = head.core;
  const directory = join(dirname(config.file), "power");
  mkdirSync(directory);
  writeFileSync(join(directory, "pdu"), pdu, { mode: 0o755 });
  writeFileSync(join(directory, "calls"), "");
  const settings = ["driver=command", "command=pdu", `password=@${head.write("password", "hunter2\n")}`];
  const added = await head.run(
    "add-group",
    "rack",
    ...settings.flatMap((each) => ["--setting", `bmc.${each}`]),
  );
  await head.run("add-node", "n[1-3]", "--group", "rack", "--mac", "52:54:00:00:00:01+");
  const running = {
    startedAtMs: 0,
    hasStarted: () => true,
    problems: () => [],
    components: () => [],
    leaseHolder: () => undefined,
    leases: () => [],
    bootProblems: () => [],
  };
  head.core.setRunning(running);
  t.after(() => head.core.useCases.consoles.stop());
  return {
    ...head,
    added,
    directory,
    calls: () => readFileSync(join(directory, "calls"), "utf8").split("\n").slice(0, -1),
    provision: (...words: string[]) => provisionOrThrow([...words, "--config", config.file]),
  };
}
