import type { Tracker } from "../../netboot/tracker/tracker.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { isBeforeKernel } from "../../state/model/phase.ts";
import type { PowerResult } from "../../state/model/responses/power.ts";
import { bootsLocally } from "../../state/model/settings/local-boot.ts";

// A machine that runs its own system or an installer sends no heartbeats, so its silence is no reason to cut its power.

type Deps = { directory: Directory; tracker: Pick<Tracker, "stateOf"> };

/** Returns why a node counts as running its own system or an installer, or undefined if it does not. */
export function ownSystemOf({ directory, tracker }: Deps, node: ClusterNode): string | undefined {
  const { phase } = tracker.stateOf(node);
  if (phase === "once") return "it runs a one-time boot";
  // Firmware that tries the disk first never tells the head about that boot.
  const isLocal = phase === "local" || (phase !== "up" && bootsLocally(node, directory));
  return isLocal ? "it boots from its own disk" : undefined;
}

/** Returns true if the head has seen a machine start a kernel, or if the machine boots from its own disk. */
export function hasRunSystem(deps: Deps, node: ClusterNode): boolean {
  const { phase, lastHeartbeatMs } = deps.tracker.stateOf(node);
  const hasStarted = lastHeartbeatMs !== undefined || (phase !== "new" && !isBeforeKernel(phase));
  return hasStarted || ownSystemOf(deps, node) !== undefined;
}

/** Like `ownSystemOf`, but includes a machine that the head has never seen start a kernel. */
export function possibleOwnSystemOf(deps: Deps, node: ClusterNode): string | undefined {
  return hasRunSystem(deps, node)
    ? ownSystemOf(deps, node)
    : "it has never been up, and may run another system";
}

/** Returns the result of an automatic power request that is refused, or undefined if the request may be sent. */
export function ownSystemRefusal(
  deps: Deps,
  name: string,
): Pick<PowerResult, "changed" | "error"> | undefined {
  const node = deps.directory.byName(name);
  const error = node === undefined ? undefined : ownSystemOf(deps, node);
  return error === undefined ? undefined : { changed: false, error };
}
