import { smartCheck } from "../../../common/health-checks.ts";
import { systemClock } from "../../base/lib/clock.ts";
import { notificationsName, type ProblemFinder } from "../notifications/use-cases.ts";
import type { UseCaseDeps } from "./deps.ts";
import { nextBootKey, type RackUseCases } from "./rack.ts";

/** An agent has read the SMART data of all its disks within this time. */
const smartReadMs = 180_000;

/** Finds the problems that notifications report. They are those of the dashboard, without its reminders. */
export function problemFinder(deps: UseCaseDeps, rack: RackUseCases): ProblemFinder {
  const { directory, tracker } = deps;
  const unreadDisksOf = unreadDisks(tracker);
  // These are the keys of the problems that cannot be seen at present.
  let hidden = new Set<string>();
  return {
    all: async () => {
      // The front end lists its problems one by one, because a second service that fails does not change its state.
      const services = (deps.running()?.components() ?? []).filter(
        ({ name }) => name !== notificationsName && name !== "frontend",
      );
      const ofNodes = (await rack.problems()).flatMap(({ node: { id, name }, problems }) =>
        problems.map((each) => ({ ...each, key: `${id} ${each.key}`, node: name, nodeId: id })),
      );
      hidden = new Set([
        ...services.filter(({ state }) => state === "starting").map(({ name }) => `head ${name}`),
        ...ofNodes.flatMap(({ key }) => keysHiddenBy(key)),
      ]);
      const ofHead = services
        .filter(({ state }) => state !== "running" && state !== "starting")
        .map(({ name, state, detail }) => ({
          key: `head ${name}`,
          text: `service ${name} ${state}: ${detail}`,
          severity: state === "degraded" ? 0 : 1,
        }));
      return [...ofHead, ...deps.frontend.problems(), ...ofNodes];
    },
    isUnknown: ({ key, cause, nodeId, check }) => {
      if (hidden.has(key)) return true;
      const node = nodeId === undefined ? undefined : directory.byId(nodeId);
      if (node === undefined || key === `${node.id} ${nextBootKey}`) return false;
      const { phase, phaseSinceMs } = tracker.stateOf(node);
      if (phase === "local") return false;
      const report = phase === "up" ? tracker.reportOf(node) : undefined;
      if (report === undefined) return true;
      if (check === smartCheck && systemClock.nowMs() - phaseSinceMs < smartReadMs) return true;
      // An agent forgets its readings when it restarts, and a failing disk may be asleep or no longer respond.
      if (cause === "smart")
        return unreadDisksOf(node.id)?.some((disk) => key === `${node.id} disk ${disk}`) ?? true;
      return check !== undefined && report.pendingChecks?.includes(check) === true;
    },
  };
}

/** An array reports only its worst state, so its lesser problems disappear without having ended. */
function keysHiddenBy(key: string): string[] {
  const [, array, state] = /^(\d+ array \S+) (failed|degraded)$/.exec(key) ?? [];
  if (array === undefined) return [];
  const lesser = state === "failed" ? ["degraded", "incomplete", "parity"] : ["incomplete"];
  return lesser.map((kind) => `${array} ${kind}`);
}

/**
 * Returns a function that lists a node's disks whose SMART result is missing. Each call returns the result of an earlier query, if
 * any, because a message must not wait for the database.
 */
function unreadDisks(tracker: UseCaseDeps["tracker"]): (nodeId: number) => string[] | undefined {
  const known = new Map<number, string[]>();
  const loading = new Set<number>();
  const load = async (nodeId: number): Promise<void> => {
    loading.add(nodeId);
    try {
      const { disks = [] } = (await tracker.hardwareOf([nodeId])).get(nodeId) ?? {};
      const unread = disks.filter(({ smartState }) => smartState === "unread" || smartState === "unknown");
      known.set(
        nodeId,
        unread.map(({ serial, name }) => serial ?? name),
      );
    } catch {
      known.delete(nodeId);
    }
    loading.delete(nodeId);
  };
  return (nodeId) => {
    if (!loading.has(nodeId)) void load(nodeId);
    return known.get(nodeId);
  };
}
