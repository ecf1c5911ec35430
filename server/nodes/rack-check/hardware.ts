import type { Hardware, MemoryModule } from "../../../common/contract.ts";
import { gpuName } from "../../../common/gpus.ts";
import { formatBytes, formatDiskSize } from "../../../common/sizes.ts";
import { sum } from "../../../common/sum.ts";
import type { Steps } from "../../base/lib/steps.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { cabledNics } from "../health/hardware.ts";
import { commonest, countParts, median } from "./compare.ts";
import type { Results } from "./results.ts";

export type Machine = { node: ClusterNode; hardware: Hardware };

type Aspect = {
  check: string;
  item?: string;
  /** Returns what is compared, or undefined if the machine does not report it. It omits what varies by nature, such as a clock rate. */
  of: (hardware: Hardware) => string | undefined;
  /** Returns the text that is shown, if that is another. */
  show?: (hardware: Hardware, typical: Hardware) => string;
};

const aspects: readonly Aspect[] = [
  {
    check: "memory",
    item: "modules",
    // The total is first, so that a tie goes to the machines with more memory.
    of: ({ memoryModules: all }) =>
      all &&
      [
        sum(all.map(({ bytes }) => bytes)),
        ...all.map((each) => `${each.slot} ${moduleText(each)}`).sort(),
      ].join(", "),
    show: ({ memoryModules = [] }, typical) => modulesText(memoryModules, typical.memoryModules ?? []),
  },
  {
    check: "CPUs",
    of: ({ cpu }) => `${cpu.sockets} × ${cpu.model}, ${cpu.cores} cores, ${cpu.threads} threads`,
  },
  {
    // Vendors mix the makes of disks and memory modules, so only their sizes and types count.
    check: "disks",
    of: ({ disks }) =>
      countParts(
        disks.map(({ bytes, rotational }) => `${formatDiskSize(bytes)} ${rotational ? "HDD" : "SSD"}`),
      ),
  },
  {
    // The name of a GPU depends on its driver.
    check: "GPUs",
    of: ({ gpus = [] }) => countParts(gpus.map(({ pciId }) => pciId)),
    show: ({ gpus = [] }) => countParts(gpus.map(gpuName)),
  },
  { check: "NICs", of: (hardware) => countParts(cabledNics(hardware).map(({ driver }) => driver)) },
  {
    check: "link speed",
    item: "Ethernet",
    of: (hardware) => countParts(linkSpeeds(hardware).map(speedText)),
  },
  {
    check: "link speed",
    item: "InfiniBand",
    of: ({ infinibandLinks = [], infinibandMbps }) =>
      infinibandLinks.length > 0 && infinibandMbps === undefined
        ? undefined
        : countParts((infinibandMbps ?? []).map(speedText)),
  },
  { check: "firmware", item: "BIOS version", of: ({ biosVersion }) => biosVersion },
  { check: "firmware", item: "BMC version", of: ({ bmcVersion }) => bmcVersion },
  { check: "firmware", item: "boot mode", of: ({ firmware }) => firmware },
];

/** The kernel and the firmware reserve slightly different amounts. One module of 48 is more than this share. */
const memoryTolerance = { bytes: 64 * 2 ** 20, share: 0.015 };

/** Compares the hardware that two or more machines of one kind have reported. */
export function* compareHardware(machines: readonly Machine[], results: Results): Steps<void> {
  compareMemory(machines, results);
  for (const aspect of aspects) yield* compareAspect(machines, aspect, results);
  for (const { node, hardware } of machines) {
    if (linkSpeeds(hardware).includes(undefined))
      results.skips(node, "link speed", "the driver of a NIC reports no speed");
    yield;
  }
}

function compareMemory(machines: readonly Machine[], results: Results): void {
  const usual = median(machines.map(({ hardware }) => hardware.memoryBytes));
  const tolerance = Math.max(memoryTolerance.bytes, usual * memoryTolerance.share);
  for (const { node, hardware } of machines) {
    if (Math.abs(hardware.memoryBytes - usual) <= tolerance) continue;
    results.differs(node, {
      check: "memory",
      found: formatBytes(hardware.memoryBytes),
      expected: formatBytes(usual),
    });
  }
}

function* compareAspect(
  machines: readonly Machine[],
  { check, item, of, show }: Aspect,
  results: Results,
): Steps<void> {
  const known: (Machine & { value: string })[] = [];
  for (const machine of machines) {
    const value = of(machine.hardware);
    if (value === undefined) results.skips(machine.node, `${check} (${item})`, "the node does not report it");
    else known.push({ ...machine, value });
    yield;
  }
  const [first, second] = known;
  if (first === undefined) return;
  if (second === undefined) return results.skips(first.node, `${check} (${item})`, "no peer reports it");
  const usual = commonest(known.map(({ value }) => value));
  const typical = (known.find(({ value }) => value === usual.value) ?? first).hardware;
  const expected = show?.(typical, typical) ?? usual.value;
  for (const { node, hardware, value } of known) {
    if (value !== usual.value)
      results.differs(node, {
        check,
        ...(item && { item }),
        found: show?.(hardware, typical) ?? value,
        expected,
      });
    yield;
  }
}

function linkSpeeds(hardware: Hardware): (number | undefined)[] {
  return cabledNics(hardware)
    .filter(({ linkUp }) => linkUp)
    .map(({ speedMbps }) => speedMbps);
}

function speedText(mbps: number | undefined = 0): string {
  return mbps === 0 ? "unknown speed" : mbps < 1000 ? `${mbps} Mbit/s` : `${mbps / 1000} Gbit/s`;
}

function moduleText({ bytes, speedMts }: MemoryModule): string {
  return `${formatBytes(bytes)}${speedMts === undefined ? "" : ` at ${speedMts} MT/s`}`;
}

/** Also names the slots that differ from the typical machine, so that a technician finds them. */
function modulesText(modules: readonly MemoryModule[], typical: readonly MemoryModule[]): string {
  const slots = (some: readonly MemoryModule[]): Set<string> => new Set(some.map(({ slot }) => slot));
  const [own, usual] = [slots(modules), slots(typical)];
  const list = (label: string, names: Set<string>): string[] =>
    names.size === 0 ? [] : [`${label}: ${[...names].join(", ")}`];
  return [
    countParts(modules.map(moduleText)),
    ...list("empty", usual.difference(own)),
    ...list("also in", own.difference(usual)),
  ].join("; ");
}
