import { blockerOf, type JobResources } from "./blockers.ts";
import type { HostedJob } from "./hosted-job.ts";
import { type FileVerdict, judgeFiles, treeOf } from "./local-files.ts";

/** Returns the temporary files that a move of this job has to copy, or why its open resources or its local files keep it here. */
export async function inspectJob(
  job: HostedJob,
  resources: JobResources,
  isShared: (path: string) => boolean,
): Promise<FileVerdict> {
  const report = (await job.tracker?.report()) ?? { files: [] };
  const verdict = judgeFiles(report, job.description.owner, isShared);
  const moved = new Set("trees" in verdict ? verdict.trees.map(({ path }) => path) : []);
  const isAvailable = (path: string): boolean =>
    isShared(path) ||
    moved.has(treeOf(path) ?? "") ||
    // An open temporary file must not hide the file that really keeps the job here.
    ("blocker" in verdict && treeOf(path) !== undefined && path !== verdict.unshared);
  const blocker = blockerOf(resources, isAvailable);
  return blocker === undefined ? verdict : { blocker };
}
