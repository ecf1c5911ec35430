import { AppError } from "../../base/lib/errors.ts";
import { diffGroup, diffNode } from "../../state/inventory/diff.ts";
import type { Directory } from "../../state/model/directory.ts";
import { changedFiles } from "../../state/model/file-diffs.ts";
import type { FileDiff } from "../../state/model/responses/changes.ts";
import { privatePathsOf } from "../../state/model/settings/secret-files.ts";
import type { HistoryStore } from "../../state/store/history-store.ts";
import { isSecretEntry, shownChange, templateUses } from "./shown-changes.ts";

type Versions<Value> = ReadonlyMap<string, Value | undefined>;

/**
 * Returns the files that one change has changed. The diffs are computed from the undo data and not stored, so a file that became
 * secret later is hidden too. @throws AppError("not-found")
 */
export async function filesOfChange(
  number: number,
  directory: Directory,
  history: HistoryStore,
): Promise<FileDiff[]> {
  const [entry] = await history.list(1, number + 1);
  if (entry?.number !== number) throw new AppError("not-found", `change ${number} is not in the history`);
  const [own, later] = [await history.before(number - 1, number), await history.before(number)];
  const stored = new Map(directory.nodes().map((node) => [node.machineId, node]));
  const { owners, sitePaths } = await history.secretsAfter(number);
  const groups = [...owners, ...directory.groups(), ...own.groups.values(), ...later.groups.values()].filter(
    (each) => each !== undefined,
  );
  const nodes = [...stored.values(), ...own.nodes.values(), ...later.nodes.values()].filter(
    (each) => each !== undefined,
  );
  const secret = privatePathsOf([...groups, ...nodes]);
  const uses = templateUses([{ groups: () => groups, nodes: () => nodes }], secret);
  const files = directory.siteFiles();
  return changedFiles({
    groups: pairs(own.groups, later.groups, (name) => directory.group(name)).map(({ before, after }) =>
      diffGroup(before, after, secret),
    ),
    nodes: pairs(own.nodes, later.nodes, (id) => stored.get(id)).map(({ before, after }) =>
      diffNode(before, after, secret),
    ),
    siteFiles: pairs(own.siteFiles, later.siteFiles, (path) => files.get(path)).map(
      ({ key: path, ...versions }) => {
        const [shown, now] = [shownChange({ path, ...versions }, uses), files.get(path)];
        return sitePaths.has(path) || (now !== undefined && isSecretEntry(now, uses))
          ? { path, change: shown.change, hidden: "secret" }
          : shown;
      },
    ),
  });
}

/** The value after a change is the one that the next change has replaced, or else the present one. */
function pairs<Value>(
  own: Versions<Value>,
  later: Versions<Value>,
  present: (key: string) => NoInfer<Value> | undefined,
): { key: string; before: Value | undefined; after: Value | undefined }[] {
  return [...own].map(([key, before]) => ({
    key,
    before,
    after: later.has(key) ? later.get(key) : present(key),
  }));
}
