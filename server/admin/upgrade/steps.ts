import { foldNames } from "../../../common/fold-names.ts";
import { naturalOrder } from "../../../common/natural-order.ts";
import { pacer } from "../../base/lib/steps.ts";
import type { StorageWatch } from "../../netboot/tracker/storage-watch.ts";
import { ancestryOf } from "../../nodes/image/ancestry.ts";
import type { ImageUseDeps } from "../../nodes/image/uses.ts";
import { findAll } from "../../nodes/image/versions.ts";
import type { LiveUpdates } from "../../nodes/overlay/live-updates.ts";
import { provisionVersion } from "../../paths.ts";
import { namesText } from "../../state/model/names-text.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { UpgradeStep } from "../../state/model/responses/head.ts";
import { defaultBondMode } from "../../state/model/settings/bond-options.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import { bootsLocally } from "../../state/model/settings/local-boot.ts";
import type { BootStore } from "../../state/store/boot-store.ts";
import type { Frontend } from "../../workload/balancer/frontend.ts";

type Deps = ImageUseDeps & {
  bootStore: BootStore;
  liveUpdates: LiveUpdates;
  storage: StorageWatch;
  frontend: Frontend;
  running: () => { hasOutdatedAgent?: () => boolean } | undefined;
};

/** A node whose last boot got its agent from another release. */
type OldNode = { node: ClusterNode; release: string; isUp: boolean };

type Step = (deps: Deps, old: readonly OldNode[]) => UpgradeStep[];

/** The reboots come last, so that one of them completes all steps. An image's old Node.js is reported by `image/outdated.ts`. */
const steps: readonly Step[] = [
  schedulesWithoutUpdate,
  oldFrontEnd,
  oldHeadAgent,
  runningParityChecks,
  uncheckedParity,
  probingBondGuards,
  oldAgents,
];

/** Returns what remains to be done after an upgrade. Each step follows from the cluster's state, so it ends when it has been done. */
export async function upgradeSteps(deps: Deps): Promise<UpgradeStep[]> {
  const old = await oldNodes(deps);
  return steps.flatMap((step) => step(deps, old));
}

async function oldNodes({ directory, tracker, bootStore, bootPlans, liveUpdates }: Deps): Promise<OldNode[]> {
  await tracker.flush();
  const releases = await bootStore.agentReleases();
  const [planOf, pace] = [bootPlans.planner(), pacer()];
  const old: OldNode[] = [];
  for (const node of directory.nodes().slice()) {
    const release = releases.get(node.id) ?? provisionVersion;
    if (release === provisionVersion || bootsLocally(node, directory)) continue;
    await pace();
    // A restored backup lacks the later boots, so the digest that the running agent reports takes precedence.
    const updates = await liveUpdates.stateOf(node, planOf(node));
    const hasThisAgent = updates?.errors.length === 0 && !updates.rebootFor.includes("agent");
    if (!hasThisAgent) old.push({ node, release, isUp: tracker.stateOf(node).phase === "up" });
  }
  return old;
}

function schedulesWithoutUpdate({ config, catalog }: Deps): UpgradeStep[] {
  return Object.entries(config.images).flatMap(([name, { tag, update }]) => {
    const versions = [name, `${name}:${tag}`].flatMap((reference) => findAll(catalog, reference));
    const isDerived = versions.some((image) => ancestryOf(image, catalog).base !== undefined);
    if (update !== undefined || !isDerived) return [];
    return {
      name: "image schedule",
      message: `the scheduled build of ${name} does not update its base, so it can miss security updates`,
      hint: `set images.${name}.update to true in ${config.file}, then restart the head; false keeps the base as it is`,
    };
  });
}

function oldFrontEnd({ frontend, directory }: Deps): UpgradeStep[] {
  const [service] = directory.services();
  if (service === undefined || !frontend.hasOldConfiguration()) return [];
  return [
    {
      name: "old front end",
      message:
        "HAProxy keeps an earlier release's configuration while it has clients, so they can set headers such as X-Real-IP",
      hint: `provision set-service ${service.name} --timeout SECONDS, with a new value and at a quiet time: this reload closes idle connections`,
    },
  ];
}

function oldHeadAgent({ running }: Deps): UpgradeStep[] {
  if (running()?.hasOutdatedAgent?.() !== true) return [];
  return [
    {
      name: "old head agent",
      message:
        "the head's agent still runs with an earlier release or earlier exports; it is replaced when the jobs that were started on the head have ended",
      hint: "wait for those jobs, or end them with mkill; mps --all lists them",
    },
  ];
}

function runningParityChecks({ directory, storage }: Deps): UpgradeStep[] {
  const names = directory
    .nodes()
    .filter(({ id }) => storage.stateOf(id)?.arrays.some(({ isUnchecked }) => isUnchecked))
    .map(({ name }) => name);
  if (names.length === 0) return [];
  return [
    {
      name: "unchecked parity",
      message: `the first parity check of RAID 5 or 6 has not finished on ${namesText(names)}; do not remove a working disk there`,
      hint: `wait until provision list-nodes '${foldNames(names)}' shows the disks as ok; the check needs a running node and all its disks`,
    },
  ];
}

function uncheckedParity({ directory }: Deps, old: readonly OldNode[]): UpgradeStep[] {
  const affected = old.filter(
    ({ node, release }) =>
      isBefore(release, "0.6.0") &&
      Object.values(effectiveSettings(node, directory).arrays ?? {}).some(
        ({ level }) => level === 5 || level === 6,
      ),
  );
  const message = (names: string): string =>
    [
      `RAID 5 or 6 on ${names} may have wrong parity, so the loss of a disk could corrupt files`,
      "the next boot starts a check, which slows the array down; do not remove a working disk before it ends",
      "if an array is degraded or has been rebuilt, compare its files with a backup",
    ].join("\n");
  const off = affected.filter(({ isUp }) => !isUp).map(({ node }) => node.name);
  return [
    ...rebootStep("unchecked parity", affected, message),
    ...(off.length === 0
      ? []
      : [
          {
            name: "unchecked parity",
            message: message(namesText(off)),
            hint: `boot ${namesText(off)} when you can; provision why ${off[0]} shows why it is not up`,
          },
        ]),
  ];
}

function probingBondGuards({ directory }: Deps, old: readonly OldNode[]): UpgradeStep[] {
  const affected = old.filter(
    ({ node, release }) =>
      release === "0.6.0" &&
      Object.values(effectiveSettings(node, directory).bonds ?? {}).some(
        ({ mode = defaultBondMode, options = {} }) =>
          mode === "active-backup" && Number(options["arp_interval"]) > 0,
      ),
  );
  return rebootStep(
    "old bond guards",
    affected,
    (names) =>
      `the bonds of ${names} can keep a returning head or router from taking its address, so reboot these nodes before that machine\nuntil then, nmcli connection modify NAME ipv4.dad-timeout 0 protects a machine with NetworkManager`,
  );
}

function oldAgents(_: Deps, old: readonly OldNode[]): UpgradeStep[] {
  return rebootStep("old agents", old, (names) => `the agent on ${names} is not that of ${provisionVersion}`);
}

/** Leaves out the nodes that are not up, because `reboot` refuses them, and they get the new agent when they boot. */
function rebootStep(
  name: string,
  old: readonly OldNode[],
  message: (names: string) => string,
): UpgradeStep[] {
  const names = old.filter(({ isUp }) => isUp).map(({ node }) => node.name);
  if (names.length === 0) return [];
  const caution = old.some(({ release, isUp }) => isUp && isBefore(release, "0.6.0"))
    ? "\nfirst let migratable jobs with temporary files finish: they lose those files if they move"
    : "";
  return [
    {
      name,
      message: message(namesText(names)) + caution,
      hint: `provision reboot '${foldNames(names)}' --batch 10%`,
    },
  ];
}

function isBefore(release: string, other: string): boolean {
  return naturalOrder(release, other) < 0;
}
