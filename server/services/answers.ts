import { isUtf8 } from "node:buffer";
import type { StorageReport } from "../../common/contract.ts";
import { planBoot } from "../boot/boot-plan.ts";
import { debianLoaderDirectories, type LoaderKind, loaderKinds } from "../model/arch.ts";
import { type Asker, ipxeAsker } from "../boot/boot-script.ts";
import { diskFaults } from "../boot/head-faults.ts";
import type { OpenCore, Running } from "../core.ts";
import { previewOptions, previewProxy } from "../dhcp/preview.ts";
import { provisionVersion } from "../paths.ts";
import { nodeAnswer } from "./node-answers.ts";
import { systemClock } from "../lib/clock.ts";
import { AppError } from "../lib/errors.ts";
import { formatIpv4Range, formatSubnet } from "../lib/ipv4.ts";
import { parseMac } from "../lib/mac.ts";
import type { NodeAnswer, StatusAnswer, WhyAnswer } from "../model/answers.ts";
import type { RenderAnswer } from "../model/render-answer.ts";
import { inherited } from "../model/inherited.ts";
import type { ImageVersion } from "../model/image.ts";
import { storageFindings, storageWord } from "../model/storage-word.ts";
import { networkOf } from "../model/network.ts";
import type { ClusterNode } from "../model/node.ts";
import { jobsOfNode } from "./job-rules.ts";
import { linkTroubles } from "../tracker/bond-changes.ts";
import { diagnose } from "../tracker/diagnosis.ts";

/** How the head is. */
export function statusOf(core: OpenCore, running: Running | undefined, leases: number): StatusAnswer {
  const { config, directory, tracker } = core;
  const nodes: Record<string, number> = {};
  const degraded: string[] = [];
  for (const node of directory.nodes()) {
    const { phase } = tracker.stateOf(node);
    nodes[phase] = (nodes[phase] ?? 0) + 1;
    if (linkTroublesOf(node, core).length > 0) degraded.push(node.name);
  }
  return {
    version: provisionVersion,
    running: running !== undefined,
    pid: process.pid,
    startedAtMs: running?.startedAtMs ?? 0,
    config: config.file,
    interface: config.interface,
    address: config.address,
    subnet: formatSubnet(config.subnet),
    ...(config.networks[0].pools.length === 0
      ? {}
      : { pool: config.networks[0].pools.map(formatIpv4Range).join(", ") }),
    networks: config.networks.slice(1).map(({ subnet, wire, pools }) => ({
      subnet: formatSubnet(subnet),
      wire,
      ...(pools.length === 0 ? {} : { pool: pools.map(formatIpv4Range).join(", ") }),
    })),
    parts: running?.parts() ?? [],
    nodes,
    degraded,
    loaders: loadersInForce(core),
    storage: storageCounts(core),
    drained: directory
      .nodes()
      .filter(({ id }) => core.jobRules.of(id).drained !== undefined)
      .map(({ name }) => name),
    unknownMachines: tracker.discovered().length,
    leases,
    images: core.catalog.list().length,
  };
}

function storageCounts({ directory, storage }: OpenCore): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const node of directory.nodes()) {
    const standing = storage.standingOf(node.id);
    if (standing === undefined) continue;
    const word = storageWord(standing).split(" ", 1)[0] ?? "";
    counts[word] = (counts[word] ?? 0) + 1;
  }
  return counts;
}

/** Every loader that some machine is given. */
function loadersInForce({ directory, loaderFor }: OpenCore): LoaderKind[] {
  const kinds = new Set([undefined, ...directory.nodes()].map((node) => loaderFor(node)));
  return loaderKinds.filter((kind) => kinds.has(kind));
}

/** Nodes as the API shows them. Each image is looked for once: the store is on a disk. */
export async function nodeAnswers(core: OpenCore, nodes: readonly ClusterNode[]): Promise<NodeAnswer[]> {
  const { catalog, config, directory, tracker } = core;
  const images = new Map<string, ImageVersion | undefined>();
  const find = (reference: string): ImageVersion | undefined => {
    if (!images.has(reference)) images.set(reference, catalog.find(reference));
    return images.get(reference);
  };
  const hardware = await tracker.hardwareOf(nodes.map((node) => node.id));
  const reports = new Map<number, StorageReport>();
  for (const { id } of nodes) {
    const report = await core.storage.reportOf(id);
    if (report !== undefined) reports.set(id, report);
  }
  return nodes.map((node) =>
    nodeAnswer(node, {
      storage: reports.get(node.id),
      toBeWiped: core.wipeOrders.pending(node.id)?.disks.map(({ serial, path }) => serial ?? path ?? "?"),
      jobs: jobsOfNode(core, node),
      state: tracker.stateOf(node),
      load: tracker.loadOf(node),
      bonds: tracker.bondsOf(node),
      missingPorts: tracker.missingPortsOf(node),
      hardware: hardware.get(node.id),
      plan: planBoot(node, directory, { ...catalog, find }, config.image),
      loader: inherited("loader", node, directory, config),
      lineage: directory.lineage(node.groups),
    }),
  );
}

function linkTroublesOf(node: ClusterNode, { tracker }: OpenCore): string[] {
  return linkTroubles(tracker.bondsOf(node), tracker.missingPortsOf(node));
}

/** What the last boot of a node, or of a machine that is none, did. @throws AppError for a name that is neither */
export async function why(core: OpenCore, running: Running | undefined, subject: string): Promise<WhyAnswer> {
  const { directory, tracker } = core;
  const mac = parseMac(subject);
  const node = directory.byName(subject) ?? (mac === undefined ? undefined : directory.byMac(mac));
  if (node === undefined && mac === undefined) {
    throw new AppError("not-found", `there is no node ${subject}, and it is no MAC address`, {
      hint: "provision list-nodes",
    });
  }
  await tracker.flush();
  const boot = node === undefined ? tracker.lastBootOf(mac ?? ("" as never)) : tracker.lastBootOf(node);
  const events = boot === undefined ? [] : await core.bootStore.eventsOfBoot(boot.id);
  const state = node === undefined ? undefined : tracker.stateOf(node);
  const before = node === undefined ? undefined : core.desk.placeOf(node);
  const machine = tracker.discovered().find((seen) => seen.mac === mac);
  const answer = diagnose({
    subject: node?.name ?? mac ?? subject,
    phase: state?.phase ?? (mac === undefined ? "new" : tracker.phaseOfMachine(mac)),
    phaseSinceMs: state?.phaseSinceMs ?? 0,
    ...(node === undefined ? {} : { node, linkTroubles: linkTroublesOf(node, core) }),
    ...(machine === undefined ? {} : { machine }),
    ...(state?.lastHeartbeatMs === undefined ? {} : { lastHeartbeatMs: state.lastHeartbeatMs }),
    ...(before === undefined ? {} : { before }),
    events: events.map((recorded) => recorded.event),
    headFaults: [
      ...(running?.faults() ?? []),
      ...(node === undefined
        ? []
        : diskFaults(
            core.desk.planOf(node),
            [core.config.loaderDirectory, ...debianLoaderDirectories],
            core.loaderFor(node),
          )),
    ],
    unknownMachines: tracker.discovered(),
    headRuns: running !== undefined,
    nowMs: systemClock.nowMs(),
  });
  const standing = node === undefined ? undefined : core.storage.standingOf(node.id);
  if (standing === undefined) return answer;
  return { ...answer, findings: [...answer.findings, ...storageFindings(standing)] };
}

/** As whom a node's loader asks when it came by TFTP, as most do. */
function askerOf(kind: LoaderKind): Asker {
  switch (kind) {
    case "ipxe": {
      return ipxeAsker;
    }
    case "grub":
    case "shim": {
      return { ...ipxeAsker, dialect: "grub", via: "tftp" };
    }
    case "pxelinux": {
      return { ...ipxeAsker, dialect: "pxelinux" };
    }
  }
}

/** Exactly what a node would be given. @throws AppError for an unknown one */
export async function render(core: OpenCore, name: string): Promise<RenderAnswer> {
  const { directory, desk } = core;
  const node = directory.byName(name);
  if (node === undefined)
    throw new AppError("not-found", `there is no node ${name}`, { hint: "provision list-nodes" });
  const { reference, image, root } = desk.planOf(node);
  const [mac = parseMac("00:00:00:00:00:00") ?? ("" as never)] = node.macs;
  const files = await core.overlay(node);
  return {
    node: node.name,
    image: image === undefined ? reference : `${image.name}@${image.version}`,
    ...networkText(node, core),
    dhcp: dhcpPreviews(node, core),
    bootScript: desk.preview(node, askerOf(core.loaderFor(node))),
    kernelArguments: image === undefined ? "" : desk.argumentsOf({ mac }, node, { image, root }).join(" "),
    files: files.map((file) => ({
      path: file.place === "root" ? file.path : `initrd:${file.path}`,
      mode: file.mode.toString(8).padStart(4, "0"),
      bytes: file.content.length,
      secret: file.secret,
      ...(file.secret || file.path.endsWith(".mjs") || !isUtf8(file.content)
        ? {}
        : { text: Buffer.from(file.content).toString("utf8") }),
    })),
  };
}

function networkText(node: ClusterNode, { config }: OpenCore): { network?: string } {
  const network = networkOf(node.ip, config.networks);
  return network === undefined ? {} : { network: `${formatSubnet(network.subnet)} on ${network.wire}` };
}

/**
 * What DHCP gives to each client of a node: both kinds of PC firmware, iPXE, and, where the head gives out addresses, the
 * running system.
 */
function dhcpPreviews(
  node: ClusterNode,
  { config, urls, loaderFor, directory }: OpenCore,
): RenderAnswer["dhcp"] {
  const site = { ...config, urls, loaderFor };
  const [bios = [], uefi = []] = ["bios", "uefi-x64"].map((firmware) =>
    (config.dhcp.mode === "proxy"
      ? previewProxy(node, site, firmware)
      : previewOptions(node, { site, directory }, firmware)
    ).map(({ client, options }) => ({
      client: client === "firmware" ? `firmware (${firmware})` : client,
      options: options.map(({ code, name, value, from }) => ({
        name: code === undefined ? name : `${code} ${name}`,
        value,
        ...(from === undefined ? {} : { from }),
      })),
    })),
  );
  return [...bios.slice(0, 1), ...uefi];
}
