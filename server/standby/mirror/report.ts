import type { Sights } from "../../netboot/nfs/export-holders.ts";
import type { PairProblem } from "../../state/model/responses/heads.ts";
import type { Difference } from "./synchronizer.ts";

/** The active head needs these because of its inventory, so a standby must have them too. */
export type Needs = {
  services: readonly { name: string; address: string; port: number }[];
  programs: readonly { program: string; debianPackage: string; versionFlag: string; use: string }[];
  /** The names of the boot loaders' files. */
  loaders: readonly string[];
  /** The size of each file that nodes download, by its path in the image store. */
  imageFiles: Readonly<Record<string, number>>;
  /** The directory of Slurm's queue, if it is on a file server. */
  sharedQueue?: string | undefined;
};

/** The state of a head's copies of the files. It is stored in etcd, so that the other head has it while this one is off. */
export type MirrorReport = {
  /** The digest of each image version, by `NAME@VERSION`. */
  versions: Readonly<Record<string, string>>;
  copying?: { version: string; percent: number } | undefined;
  copyProblem?: string | undefined;
  /** The digest of the machine's own users and groups, if nodes get them. */
  accounts?: string | undefined;
  problems: readonly PairProblem[];
  /** Only the active head reports this. */
  needs?: Needs | undefined;
  /** The directories that the standby finds at the paths of the exports. */
  exports?: Sights | undefined;
  /** Why the head's last start has failed. It is not among the problems, because only a handover can show that it is fixed. */
  failure?: PairProblem | undefined;
};

/** Summarizes the files and images that differ between a head and etcd. */
export function differenceProblems(
  files: readonly Difference[],
  images: readonly Difference[],
): PairProblem[] {
  const isEdit = (each: Difference): boolean => each.isEdit === true;
  const isLeft = (each: Difference): boolean => each.isLeft === true;
  const isSource = (each: Difference): boolean => each.confirmationFile !== undefined;
  const isOwn = (each: Difference): boolean => each.isOwn === true && !isSource(each);
  const unapplied = (each: Difference): boolean =>
    ![isEdit, isLeft, isSource, isOwn].some((has) => has(each));
  const left = { hint: "delete it on this head, or it returns after a takeover", blocks: false };
  return [
    ...sourceProblems(files.filter(isSource), "files"),
    ...sourceProblems(images.filter(isSource), "images"),
    ...summary(images.filter(unapplied), "image", "is missing or out of date", { blocks: true }),
    ...summary(files.filter(unapplied), "file", "is missing or out of date", { blocks: true }),
    ...summary(files.filter(isOwn), "file", "is not copied to the other head", { blocks: false }),
    ...summary(images.filter(isOwn), "image", "is not copied to the other head", { blocks: false }),
    ...summary(files.filter(isLeft), "file", "was deleted only on the active head", left),
    ...summary(images.filter(isLeft), "image", "was deleted only on the active head", left),
    ...summary(files.filter(isEdit), "file", "will replace the active head's after a takeover", {
      hint: "make the change on the active head; to undo it, delete the file on the standby",
      blocks: false,
    }),
  ];
}

/** A source that only the active head lacks does not block a takeover, because the standby still has the files. */
function sourceProblems([first, ...others]: readonly Difference[], kind: string): PairProblem[] {
  if (first === undefined) return [];
  const more = others.length === 0 ? "" : `; the same for ${others.length} more`;
  return [
    {
      message: `${first.name} ${first.reason}, so its ${kind} are not copied between the heads${more}`,
      hint: `mount or restore it; if the change is intended, run on that head: touch ${first.confirmationFile}`,
      blocks: first.isOwn !== true,
    },
  ];
}

function summary(
  differences: readonly Difference[],
  kind: string,
  verdict: string,
  rest: Omit<PairProblem, "message">,
): PairProblem[] {
  const [first, ...others] = differences;
  if (first === undefined) return [];
  const more = others.length === 0 ? "" : `; the same for ${others.length} more`;
  return [{ message: `the ${kind} ${first.name} ${verdict} (${first.reason})${more}`, ...rest }];
}

/** Returns the problems of both heads, each with the head's name. */
export function reportProblems(
  heads: readonly { name: string; report: MirrorReport | undefined }[],
): PairProblem[] {
  const problems = heads.flatMap(({ name, report }) =>
    (report?.problems ?? [{ message: "its files have not been compared yet", blocks: true }]).map(
      (problem) => ({
        ...problem,
        message: `${name}: ${problem.message}`,
      }),
    ),
  );
  for (const { name, report } of heads) {
    if (report?.failure === undefined) continue;
    problems.push({
      message: `${name}: its last takeover has failed: ${report.failure.message}`,
      hint: `${report.failure.hint ?? `read the log on ${name}`}; then run provision head handover`,
      blocks: true,
    });
  }
  if (new Set(heads.flatMap(({ report }) => report?.accounts ?? [])).size > 1) {
    problems.push({
      message:
        "the heads have different users or groups, so a takeover would change the accounts on the nodes",
      hint: "create the same accounts with the same IDs on both heads, or use a directory service",
      blocks: false,
    });
  }
  return problems;
}
