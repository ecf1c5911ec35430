import { AppError } from "../../base/lib/errors.ts";
import type { Directory } from "../model/directory.ts";
import type { PlanResponse } from "../model/responses/changes.ts";
import { markedPathsOf, secretsOf } from "../model/settings/secret-files.ts";
import type { Settings } from "../model/settings/settings.ts";
import type { Target } from "./target.ts";
import { fileInventoryOf } from "./file-access.ts";
import { publishedFiles } from "./validate/changed-files.ts";

type SecretChange = NonNullable<PlanResponse["secrets"]>[number];
type Note = (change: SecretChange["change"], path: string, owner: string) => void;
type Owner = { name: string; settings?: Settings };

/** Returns the secrets that a change would lose or publish. A diff cannot show that, so the administrator has to confirm it. */
export function secretChanges(
  target: Target,
  stored: Directory,
  isRollback: boolean,
): Pick<PlanResponse, "secrets"> {
  const paths = markedPathsOf([...stored.groups(), ...stored.nodes()]);
  const found = new Map<string, SecretChange & { owners: string[] }>();
  const note: Note = (change, path, owner) => {
    // A cluster file that has another value states it on purpose.
    if (change !== "replaced" || isRollback)
      found.getOrInsert(`${change} ${path}`, { path, change, owners: [] }).owners.push(owner);
  };
  if (paths.size > 0) noteLost(target, paths, note);
  // Any other change that would publish a file is invalid.
  for (const { path, holders } of isRollback ? publishedFiles(stored, fileInventoryOf(target.directory)) : [])
    for (const { kind, name } of holders) if (kind === "node") note("published", path, name);
  return found.size === 0 ? {} : { secrets: [...found.values()] };
}

/** Scripts confirm every plan, so a confirmation alone must not publish or drop a secret. @throws AppError("conflict") */
export function checkSecrets(
  { secrets = [] }: PlanResponse,
  { directory }: Target,
  { force, isRollback }: { force: boolean; isRollback: boolean },
): void {
  const refuse = (verb: string, found: readonly SecretChange[], hint: string): void => {
    if (found.length === 0) return;
    const paths = found.map(({ path }) => path).join(", ");
    throw new AppError("conflict", `this change would ${verb} secrets: ${paths}`, { hint });
  };
  const published = secrets.filter(({ change }) => change === "published");
  if (isRollback) {
    if (!force) refuse("publish", published, "force the rollback if all users may read them");
    return;
  }
  if (force) return;
  // A node's secrets go with the node, but a group that is missing may only have been renamed.
  const isOmitted = (path: string, name: string): boolean => {
    const isGroup = name.startsWith("@");
    const owner = isGroup ? directory.group(name.slice(1)) : directory.byName(name);
    return owner === undefined ? isGroup : owner.settings?.files?.[path] === undefined;
  };
  refuse(
    "remove",
    secrets.filter(
      ({ change, path, owners }) => change === "removed" && owners.some((name) => isOmitted(path, name)),
    ),
    "to keep a file, give it the entry {secret: true}; to remove it, set its entry to null or force the change",
  );
}

function noteLost(target: Target, paths: ReadonlySet<string>, note: Note): void {
  const changes: { before?: Owner | undefined; after?: Owner; prefix?: string }[] = [
    ...target.savedGroups.map((group) => ({ ...group, prefix: "@" })),
    ...target.removedGroups.map((before) => ({ before, prefix: "@" })),
    ...target.added.map((after) => ({ after })),
    ...target.updated,
    ...target.removed.map((before) => ({ before })),
  ];
  const valuesOf = (owner: Owner | undefined, among: ReadonlySet<string>): Map<string, string> =>
    new Map([...secretsOf(owner?.settings, among)].map(([path, value]) => [path, JSON.stringify(value)]));
  // A secret that moves to another path, or from nodes to their group, is not lost.
  const moved = new Set<string>();
  for (const { before, after } of changes) {
    const old = valuesOf(before, target.secret);
    for (const [path, value] of valuesOf(after, target.secret)) if (old.get(path) !== value) moved.add(value);
  }
  for (const { before, after, prefix = "" } of changes) {
    const now = valuesOf(after, paths);
    for (const [path, value] of valuesOf(before, paths)) {
      if (now.get(path) === value || moved.has(value)) continue;
      note(now.has(path) ? "replaced" : "removed", path, `${prefix}${(after ?? before)?.name}`);
    }
  }
}
