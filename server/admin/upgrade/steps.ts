import { foldNames } from "../../../common/fold-names.ts";
import { pacer } from "../../base/lib/slices.ts";
import type { StorageWatch } from "../../netboot/tracker/storage-watch.ts";
import { ancestryOf } from "../../nodes/image/ancestry.ts";
import type { ImageUseDeps } from "../../nodes/image/uses.ts";
import { findAll } from "../../nodes/image/versions.ts";
import type { LiveUpdates } from "../../nodes/overlay/live-updates.ts";
import { provisionVersion } from "../../paths.ts";
import { namesText } from "../../state/model/names-text.ts";
import type { UpgradeStep } from "../../state/model/responses/head.ts";
import { bootsLocally } from "../../state/model/settings/local-boot.ts";
import type { BootStore } from "../../state/store/boot-store.ts";

type Deps = ImageUseDeps & {
  bootStore: BootStore;
  liveUpdates: LiveUpdates;
  storage: StorageWatch;
  running: () => { hasOutdatedAgent?: () => boolean } | undefined;
};

/**
 * Returns what remains to be done after an upgrade. Each step follows from the cluster's state, so it ends when it has been done.
 * The reboots come last, so that one of them completes all steps. An image's old Node.js is reported by `image/outdated.ts`.
 */
export async function upgradeSteps(deps: Deps): Promise<UpgradeStep[]> {
  return [
    ...schedulesWithoutUpdate(deps),
    ...oldHeadAgent(deps),
    ...runningParityChecks(deps),
    ...(await oldAgents(deps)),
  ];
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

/** Leaves out the nodes that are not up, because `reboot` refuses them, and they get the new agent when they boot. */
async function oldAgents({
  directory,
  tracker,
  bootStore,
  bootPlans,
  liveUpdates,
}: Deps): Promise<UpgradeStep[]> {
  await tracker.flush();
  const releases = await bootStore.agentReleases();
  const [planOf, pace] = [bootPlans.planner(), pacer()];
  const names: string[] = [];
  for (const node of directory.nodes().slice()) {
    const release = releases.get(node.id) ?? provisionVersion;
    if (release === provisionVersion || tracker.stateOf(node).phase !== "up" || bootsLocally(node, directory))
      continue;
    await pace();
    // A restored backup lacks the later boots, so the digest that the running agent reports takes precedence.
    const updates = await liveUpdates.stateOf(node, planOf(node));
    const hasThisAgent = updates?.errors.length === 0 && !updates.rebootFor.includes("agent");
    if (!hasThisAgent) names.push(node.name);
  }
  if (names.length === 0) return [];
  return [
    {
      name: "old agents",
      message: `the agent on ${namesText(names)} is not that of ${provisionVersion}`,
      hint: `provision reboot '${foldNames(names)}' --batch 10%`,
    },
  ];
}
