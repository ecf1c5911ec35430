import type { ArrayReport, StorageRefusal } from "../../../common/contract.ts";
import { diskLabel } from "../../../common/disk-label.ts";
import type { Problem } from "./open-problem.ts";
import type { NodeKind } from "./kinds.ts";
import type { EffectiveSettings } from "../model/settings/settings.ts";
import { arrayText, newerAgent, rootCopyText, type StorageState } from "../model/storage-word.ts";
import { foundKinds } from "./kinds.ts";

type FileSystems = NonNullable<EffectiveSettings["filesystems"]>;

/** Returns a node's storage problems. A lost disk is one of them, and the arrays that lack it follow from it. */
export function storageProblems(
  { arrays, refusals, root }: StorageState,
  filesystems: FileSystems = {},
): Problem<NodeKind>[] {
  const byDisk = Map.groupBy(refusals, ({ disk }) => disk);
  const unnamed = new Set(byDisk.get(undefined));
  const disks = [...byDisk].flatMap(([label, some]) =>
    label === undefined ? [] : diskProblem(label, some, arrays, filesystems),
  );
  const problems = [...disks, ...arrays.flatMap((array) => arrayProblems(array, refusals, unnamed))];
  for (const [subject, group] of Map.groupBy(unnamed, (each) => each.subject))
    problems.push({ kind: "storage", subject, text: `disks: ${subject}: ${reasonsOf(group)}` });
  if (root?.next.state === "failed" || root?.next.state === "unknown")
    problems.push({ kind: "root-copy", subject: "", text: `root=disk: ${rootCopyText(root.next)}` });
  return problems;
}

function isDown({ state }: ArrayReport): boolean {
  return state === "failed" || state === "absent";
}

/** Each array of a disk names it, and one that still works adds its advice. */
function reasonsOf(refusals: readonly StorageRefusal[]): string {
  const all = [...new Set(refusals.map(({ reason }) => reason))];
  return all
    .filter((reason) => !all.some((other) => other !== reason && other.startsWith(reason)))
    .join("; ");
}

function diskProblem(
  label: string,
  refusals: readonly StorageRefusal[],
  arrays: readonly ArrayReport[],
  filesystems: FileSystems,
): Problem<NodeKind> {
  const stopped = arrays.filter(
    (array) => isDown(array) && refusals.some((each) => each.array === array.name),
  );
  const isScratch = ({ name }: ArrayReport): boolean =>
    Object.values(filesystems).some(({ on, scratch }) => scratch === true && arrayOf(on) === name);
  const needing = stopped.find((array) => !isScratch(array));
  const remedy = needing
    ? `reconnect the disk, and do not wipe or replace any: the data of array ${needing.name} depends on them`
    : stopped.length > 0
      ? `${foundKinds["disk-lost"].remedy}; then recreate the scratch array: provision reboot NODE`
      : undefined;
  const isMember = refusals.some(({ kind }) => kind === "members");
  const text = isMember ? reasonsOf(refusals) : `disk with ${label}: ${reasonsOf(refusals)}`;
  return { kind: "disk-lost", subject: label, text, remedy, check: isMember ? "arrays" : undefined };
}

function arrayOf(on: FileSystems[string]["on"] | undefined): string | undefined {
  return on !== undefined && "array" in on ? on.array : undefined;
}

/** Removes the refusals that it reports from `unnamed`. */
function arrayProblems(
  array: ArrayReport,
  refusals: readonly StorageRefusal[],
  unnamed: Set<StorageRefusal>,
): Problem<NodeKind>[] {
  const { name: subject, state, level, devices, working } = array;
  const take = (kind: StorageRefusal["kind"]): string[] => {
    const taken = [...unnamed].filter((each) => each.kind === kind && each.array === subject);
    for (const each of taken) unnamed.delete(each);
    return taken.map(({ reason }) => reason);
  };
  const lost = refusals.filter((each) => each.array === subject).flatMap(({ disk }) => disk ?? []);
  const reasons = [
    ...take("members"),
    ...(isDown(array) ? take("array") : []),
    ...(state === "unknown" ? [newerAgent] : []),
  ];
  const problem = {
    subject,
    text: [`array ${arrayText(array)}`, ...(reasons.length === 0 ? [] : [reasons.join("; ")])].join(": "),
    check: "arrays",
    follows: lost[0] === undefined ? undefined : ({ kind: "disk-lost", subject: lost[0] } as const),
  };
  const problems = take("parity").map((reason): Problem<NodeKind> => ({
    kind: "parity",
    subject,
    text: `array ${subject}: ${reason}`,
    check: "arrays",
    losesData: true,
  }));
  // Replacing a disk always stops a RAID 0.
  if (isDown(array)) problems.unshift({ ...problem, kind: "array-failed", losesData: level !== 0 });
  else if (working < devices || state === "degraded" || state === "rebuilding")
    problems.unshift({ ...problem, kind: "array-degraded", severity: devices - working });
  else if (reasons.length + lost.length > 0) problems.unshift({ ...problem, kind: "array-incomplete" });
  return problems;
}

/** Links the problems of file systems to the disk or the array from which they follow, and a disk's own problem to its loss. */
export function withStorageCauses(
  problems: readonly Problem<NodeKind>[],
  filesystems: FileSystems = {},
): Problem<NodeKind>[] {
  const lost = problems.filter(({ kind }) => kind === "disk-lost");
  const lossOf = ({ subject: serial }: Problem<NodeKind>): Problem<NodeKind> | undefined =>
    lost.find(({ subject }) => `${subject} `.startsWith(`${diskLabel({ serial })} `));
  // The settings do not say which disk a selector has chosen, so only a single candidate counts.
  const singles = problems.filter((each) =>
    each.kind === "disk-lost" ? each.check === undefined : each.cause === "offline" && !lossOf(each),
  );
  const causeOf = (problem: Problem<NodeKind>): Problem<NodeKind>["follows"] => {
    const { kind, subject } = problem;
    if (kind === "disk") return lossOf(problem);
    if (!["filesystem", "mount", "storage"].includes(kind) || !Object.hasOwn(filesystems, subject))
      return undefined;
    const array = arrayOf(filesystems[subject]?.on);
    if (array === undefined) return singles.length === 1 ? singles[0] : undefined;
    const failed = problems.find((each) => each.kind === "array-failed" && each.subject === array);
    return failed?.follows ?? failed;
  };
  return problems.map((problem) => ({ ...problem, follows: problem.follows ?? causeOf(problem) }));
}
