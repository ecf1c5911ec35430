import type { NodeProblem } from "../../common/contract.ts";
import { shorten } from "../../common/shorten.ts";
import { requiredMountOption, requiredMountWait } from "../../common/mount-options.ts";
import { isSupervised, type MountEntry } from "../probes/mounts.ts";

/** How long `up` is delayed for /shared and for NFS mounts of the image. The node then comes up and reports the problem. */
const unmarkedWaitMs = 60_000;

const maxTextLength = 2000;

/** Describes the missing mounts that keep the node from being up, each with its last error. Undefined if there are none. */
export function mountWait(
  missing: readonly MountEntry[],
  problems: readonly NodeProblem[],
  elapsedMs: number,
): string | undefined {
  const required = missing.filter(({ options }) => options.includes(requiredMountOption));
  if (required.length > 0) {
    const texts = required.map(({ source, target }) => {
      const problem = problems.find(({ kind, subject }) => kind === "mount" && subject === target);
      const error = problem?.message.replace(/^not mounted(?:: )?/, "") ?? "";
      return `${target} from ${source}${error === "" ? "" : ` (${error})`}`;
    });
    return shorten(`${requiredMountWait}${texts.length === 1 ? "" : "s"} ${texts.join(", ")}`, maxTextLength);
  }
  const others = elapsedMs < unmarkedWaitMs ? missing.filter((entry) => !isSupervised(entry)) : [];
  return others.length === 0
    ? undefined
    : `the NFS mount of ${others.map(({ target }) => target).join(", ")}`;
}
