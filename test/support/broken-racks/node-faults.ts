import { readFileSync, renameSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { writeSyntheticImage } from "../../../server/testbed/simulate/synthetic-image.ts";
import {
  blockPort,
  limitRate,
  occupyAddress,
  runAdvice,
  switchDrops,
  switchForwards,
  unplugDevice,
} from "./actions.ts";
import type { Cause } from "./causes.ts";
import type { BrokenRack, Slot } from "./fault.ts";
import { machineWithoutPower } from "./scripted-machine.ts";
import { github, maasKnownFaults, maasTopologies, networking, trial, troubleshooting } from "./sources.ts";

/** The head receives nothing from a machine with one of these faults. */
export const silence: readonly Cause[] = ["off", "cable", "vlan", "lacp", "bootOrder"];

/** The head receives nothing after the last download from a machine with one of these faults. */
export const silentKernel: readonly Cause[] = ["panic", "driver", "bits32", "memory"];

const onPort = (change: string) => (slot: Slot) =>
  slot.scene.sh(slot.scene.switch, `ip link set ${slot.port} ${change}`);

const kernelOf = ({ scene }: Slot): string => join(scene.directory, "images/second/current/vmlinuz");

/** Faults of one machine or its switch port. */
export const nodeFaults: BrokenRack = [
  {
    title: "The machine is off",
    source: troubleshooting,
    machine: machineWithoutPower,
    expected: { cause: "off", lookalikes: silence, advice: /(?:power|switch) (?:\S+ ){0,2}on\b/i },
    curedMachine: {},
  },
  {
    title: "The cable is pulled",
    source: troubleshooting,
    inject: onPort("down"),
    expected: { cause: "cable", lookalikes: silence, advice: /cable/ },
    cure: onPort("up"),
  },
  {
    title: "The switch port is in another VLAN",
    source: troubleshooting,
    inject: onPort("nomaster"),
    expected: { cause: "vlan", lookalikes: silence, advice: /VLAN/ },
    cure: onPort("master br0"),
  },
  {
    title: "The switch port waits for LACP, without fallback",
    source: github("ipxe/ipxe", 937),
    inject: blockPort,
    expected: { cause: "lacp", lookalikes: silence, advice: /LACP/ },
    cure: switchForwards,
  },
  {
    title: "The disk is first in the boot order, and has an old system",
    source: troubleshooting,
    machine: { diskFirst: true },
    expected: { cause: "bootOrder", advice: /boot order/ },
    curedMachine: {},
  },
  {
    title: "The node has the setting boot=local by mistake",
    source: "docs/boot.md",
    inject: ({ scene, name }) => scene.provision("set-node", name, "--setting", "boot=local"),
    expected: { cause: "localBoot", advice: /set-node .*boot=network/ },
    cure: runAdvice,
  },
  {
    title: "DHCP snooping drops the head's offers",
    source: maasTopologies,
    inject: (slot) => switchDrops(slot, `oifname ${slot.port} udp sport 67`),
    // The firmware asks for broadcast replies, so unicast cannot be the cause.
    expected: { cause: "repliesLost", advice: /snooping|trust/ },
    cure: switchForwards,
  },
  {
    title: "A stateful firewall on the way drops TFTP replies, which come from other ports",
    source: networking,
    inject: (slot) => switchDrops(slot, `oifname ${slot.port} udp sport != { 67, 69 }`),
    expected: { cause: "firewall", advice: /singlePort|conntrack|TFTP helper/ },
    cure: (slot, advice) =>
      advice.includes("singlePort")
        ? slot.scene.configure({ tftp: { singlePort: true } })
        : switchForwards(slot),
  },
  {
    title: "A tunnel on the way drops frames of more than 1400 bytes",
    source: maasKnownFaults,
    inject: (slot) => switchDrops(slot, `oifname ${slot.port} meta length > 1400`),
    expected: { cause: "mtu", advice: /MTU/ },
    cure: switchForwards,
  },
  {
    title: "A bad cable loses every 25th frame",
    source: trial,
    inject: (slot) => switchDrops(slot, `oifname ${slot.port} numgen inc mod 25 == 24`),
    shouldBoot: true,
    expected: { cause: "cable", advice: /cable/ },
    cure: switchForwards,
  },
  {
    title: "Secure Boot rejects iPXE",
    source: github("FOGProject/fogproject", 597),
    machine: { firmware: "uefi", secureBoot: true },
    expected: { cause: "secureBoot", advice: /set-node \S+ --loader shim/ },
    cure: runAdvice,
  },
  {
    title: "iPXE cannot drive the NIC",
    source: github("warewulf/warewulf", 1242),
    machine: { ipxeFails: true },
    expected: {
      cause: "loaderNic",
      lookalikes: ["spanningTree", "lacp"],
      advice: /set-node \S+ --loader pxelinux/,
    },
    cure: runAdvice,
  },
  {
    title: "The NIC stops in the middle of iPXE's download",
    source: github("ipxe/ipxe", 1545),
    machine: { firmware: "uefi" },
    node: { image: "large" },
    prepare: ({ scene }) => scene.addImage("large", 48 * 2 ** 20),
    inject: (slot) => switchDrops(slot, `oifname ${slot.port} quota over 2 mbytes`),
    expected: {
      cause: "loaderNic",
      lookalikes: ["cable", "off"],
      advice: /set-node \S+ --loader (?:grub|shim)/,
    },
    // GRUB uses the firmware's driver, which does not stall.
    cure: (slot, advice) => Promise.all([runAdvice(slot, advice), switchForwards(slot)]),
  },
  {
    title: "The kernel panics at every boot",
    source: github("warewulf/warewulf", 1908),
    machine: { kernel: "panics" },
    expected: { cause: "panic", advice: /console|kernel arguments|roll/ },
    curedMachine: {},
  },
  {
    title: "The initrd has no driver for the NIC",
    source: github("xcat2/xcat-core", 2128),
    machine: { firmware: "uefi", kernel: "silent" },
    expected: { cause: "driver", lookalikes: silentKernel, advice: /driver|firmware/ },
    curedMachine: { firmware: "uefi" },
  },
  {
    title: "The firmware is a 32-bit UEFI",
    source: trial,
    machine: { firmware: "uefi", architecture: 6 },
    expected: { cause: "bits32", advice: /BIOS|legacy|CSM|64-bit/ },
    curedMachine: {},
  },
  {
    title: "An arm64 machine has an amd64 image",
    source: "docs/boot.md",
    machine: { firmware: "uefi", architecture: 11 },
    node: { image: "first" },
    prepare: ({ scene }) => scene.addImage("first"),
    expected: { cause: "architecture", advice: /build-image first --architecture arm64/ },
    cure: ({ scene }) => addArm64Version(join(scene.directory, "images/first")),
  },
  {
    title: "The kernel is missing on the head",
    source: github("ltsp/community", 70),
    node: { image: "second" },
    prepare: ({ scene }) => scene.addImage("second"),
    inject: (slot) => renameSync(kernelOf(slot), `${kernelOf(slot)}.away`),
    expected: { cause: "kernelMissing", advice: /build-image second --force/ },
    cure: (slot) => renameSync(`${kernelOf(slot)}.away`, kernelOf(slot)),
  },
  {
    title: "Another device has the node's address",
    source: trial,
    inject: (slot) => Promise.all([occupyAddress(slot, slot.ip), limitRate(slot, "200kbit")]),
    expected: { cause: "addressInUse", advice: /address|--ip/ },
    cure: unplugDevice,
  },
  {
    title: "The switch has the first free address, and the node is added without one",
    source: trial,
    node: { ip: undefined },
    prepare: (slot) => Promise.all([occupyAddress(slot, "10.77.0.2"), limitRate(slot, "200kbit")]),
    expected: { cause: "addressInUse", advice: /address|--ip/ },
    cure: unplugDevice,
  },
];

/** Stands in for `build-image --architecture arm64`. */
function addArm64Version(image: string): void {
  const [store, version] = [join(image, "../../arm64"), "20260102-00000000"];
  writeSyntheticImage(store, "first", 2 ** 20);
  renameSync(join(store, "first/20260101-00000000"), join(image, version));
  const file = join(image, version, "manifest.json");
  writeFileSync(
    file,
    JSON.stringify({ ...JSON.parse(readFileSync(file, "utf8")), version, architecture: "arm64" }),
  );
  symlinkSync(version, join(image, "current.arm64"));
}
