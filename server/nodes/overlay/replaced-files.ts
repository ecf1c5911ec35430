import { fileInventoryOf, storedFiles, withAllTemplates } from "../../state/inventory/file-access.ts";
import type { Notes, Proposed } from "../../state/inventory/rules/rule.ts";
import { changedFiles, reportFindings, sourceOwner } from "../../state/inventory/validate/changed-files.ts";
import { ErrorList } from "../../state/inventory/validate/report.ts";
import type { NodeFile } from "../../state/model/settings/settings.ts";
import { neededFiles } from "./files/generated-files.ts";

/** Refuses a file that would replace a generated one which the cluster needs, unless its entry confirms that. What is stored stays valid. */
export function replacedFiles(review: Proposed): Notes {
  const { change, view, restores } = review;
  const saved = [...change.added, ...[...change.updated, ...change.savedGroups].map(({ after }) => after)];
  const hasNeededPath = [...saved, ...review.stored.groups()].some(({ settings }) =>
    neededFiles.keys().some((path) => settings?.files?.[path] !== undefined),
  );
  if (restores || !hasNeededPath) return {};
  const stored = withAllTemplates(review.stored, view.site);
  const proposed = fileInventoryOf(withAllTemplates(review.proposed, view.site));
  const isStored = storedFiles(stored, isUnconfirmed);
  const findings = changedFiles(stored, proposed).flatMap((each) => {
    const { holders, path, file, key, old } = each;
    const way = neededFiles.get(path);
    if (way === undefined || !isUnconfirmed(path, file)) return [];
    if ((old !== undefined && isUnconfirmed(path, old)) || isStored(path, key)) return [];
    // A node may join a group in the same change that adds its line to the group's stored file.
    const isEdited = holders.every((holder) => {
      const { kind, name } = sourceOwner(holder, path, proposed);
      const former = kind === "group" ? stored.group(name)?.settings?.files?.[path] : undefined;
      return former && isUnconfirmed(path, former);
    });
    if (isEdited) return [];
    const message = `would replace the generated file, which the nodes need; ${way}, or set replacesGenerated to true if this file is complete`;
    return { ...each, message };
  });
  const errors = new ErrorList();
  reportFindings(findings, proposed, errors.report);
  return { errors: errors.list() };
}

function isUnconfirmed(_path: string, file: NodeFile): boolean {
  return file.replacesGenerated !== true;
}
