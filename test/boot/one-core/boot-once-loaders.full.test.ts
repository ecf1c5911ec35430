import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import type { LoaderKind } from "../../../server/state/model/arch.ts";
import { eventually } from "../../support/lab/boot-lab.ts";
import { type FirmwareMachine, startFirmwareMachine } from "../../support/netboot/firmware-machine.ts";
import { createHeadProcess } from "../../support/head/head-process.ts";
import { createRack } from "../../support/network/netns.ts";
import { debianInstaller, memtest } from "../../support/netboot/one-time-programs.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const long = timeLimit(3600);

/** Starts a head without images. */
async function startHead(t: TestContext) {
  const directory = temporaryDirectory(t);
  const rack = await createRack({ clients: [] });
  t.after(rack.dispose);
  // Without a router and a name server, Debian's installer stops with a question before it fetches its answer file.
  const head = createHeadProcess(rack, directory, {
    loaderDirectory: "/usr/lib/ipxe",
    nfsBackend: "none",
    router: "10.77.0.1",
    dns: ["10.77.0.1"],
  });
  t.after(() => head.stop("SIGKILL"));
  await head.start();
  const provision = async (line: string): Promise<string> => {
    const { exitCode, stdout, stderr } = await head.provision(...line.split(" "));
    assert.equal(exitCode, 0, stderr);
    return stdout;
  };
  let count = 0;
  /** Adds a node with boot=local and an order, and runs its machine until the console shows a text. Returns the node's events. */
  const boot = async (loader: LoaderKind, boots: FirmwareMachine["boots"], flags: string, prints: string) => {
    count += 1;
    const [name, mac] = [`s${count}`, `52:54:00:77:00:6${count}`];
    await provision(`add-node ${name} --mac ${mac} --loader ${loader} --setting boot=local`);
    await provision(`boot-once ${name} ${flags} --kernel-argument console=ttyS0,115200 --yes`);
    const place = { host: rack.head, bridge: rack.head.device, directory };
    const machine = await startFirmwareMachine(rack, { ...place, mac, boots, memoryMebibytes: 1536 });
    const log = join(directory, mac, "console.log");
    const output = (): string => (existsSync(log) ? readFileSync(log, "latin1") : "");
    const isPrinted = async () => output().includes(prints) || undefined;
    try {
      await eventually(prints, 800, isPrinted, async () => output().slice(-2000));
    } finally {
      await machine.switchOff();
    }
    return await provision(`events ${name}`);
  };
  return { directory, boot };
}

test("Debian's installer fetches its rendered answer file and runs a command from it", long, async (t) => {
  const [{ directory, boot }, { kernel, initrd }] = [await startHead(t), await debianInstaller()];
  const preseed = join(directory, "preseed.cfg");
  writeFileSync(preseed, "d-i preseed/early_command string echo ANSWER-FOR-{{node.name}} >/dev/ttyS0\n");
  const list = ["quiet", "auto=true", "priority=critical", "url={{answerUrl}}"].join(" --kernel-argument ");
  const flags = `--kernel ${kernel} --initrd ${initrd} --answer-file ${preseed} --kernel-argument ${list}`;
  assert.match(await boot("ipxe", "pxe", flags, "ANSWER-FOR-s1"), /fetched the answer file preseed\.cfg/);
});

test("the other loaders start a one-time boot, or give the cause", long, async (t) => {
  const { boot } = await startHead(t);
  const [unsigned, { kernel }] = [await memtest(), await debianInstaller()];
  // The kernel reports its initrd before it unpacks it, so any small file will do.
  const linux = `--kernel ${kernel} --initrd ${unsigned} --kernel-argument earlyprintk=ttyS0`;
  const hasInitrd = "RAMDISK: [mem";
  // This GRUB has no network drivers and finds no configuration, so it shows its prompt.
  const efi = "--efi /usr/lib/grub/x86_64-efi/monolithic/gcdx64.efi";
  const started = /started the one-time boot/;
  const machines = [
    ["shim", "secure", linux, hasInitrd, started],
    ["grub", "pxe", efi, "grub>", started],
    ["ipxe", "pxe", efi, "grub>", started],
    ["pxelinux", "bios", linux, hasInitrd, started],
    ["shim", "secure", `--kernel ${unsigned}`, "a normal boot follows", /Secure Boot rejected the program/],
  ] as const;
  for (const [loader, boots, flags, prints, event] of machines)
    await t.test(`${loader} prints ${prints}`, async () =>
      assert.match(await boot(loader, boots, flags, prints), event),
    );
});
