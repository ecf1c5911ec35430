// A client reports which of its files have strict permissions. Those often come from a umask, so they do not make a public file private.
import type { Target } from "../../state/inventory/target.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { PlanResponse } from "../../state/model/responses/changes.ts";
import { privatePathsOf } from "../../state/model/settings/secret-files.ts";
import { mayAddCredential } from "../../state/model/settings/secret-kinds.ts";
import {
  bytesOf,
  kindOf,
  type SentEntry,
  type SiteEntry,
  templatePath,
} from "../../state/model/site-files.ts";
import { nodeFileOf } from "../../state/model/file-diffs.ts";
import { templateUses } from "./shown-changes.ts";

const mostNamed = 10;

/** Returns the entries as they are stored. One that is private only by its local permissions stays public if it is public now. */
export function entriesToStore(sent: readonly SentEntry[], directory: Directory): SiteEntry[] {
  const uses = sent.some(({ path, unlessPublic }) => unlessPublic === true && kindOf(path) === "template")
    ? templateUses([directory], privatePathsOf([...directory.groups(), ...directory.nodes()]))
    : undefined;
  const staysPublic = (entry: SiteEntry): boolean => {
    const { path } = entry;
    const stored = directory.siteFiles().get(path);
    if (stored?.base64 === undefined || stored.private === true) return false;
    // A template is public only through a file that uses it.
    if (kindOf(path) === "template") return uses?.get(path) === false;
    return !mayAddCredential(bytesOf(stored).toString(), bytesOf(entry).toString());
  };
  return sent.map(({ unlessPublic, ownerOnly: _ownerOnly, ...entry }) => {
    const { private: _private, ...readable } = entry;
    return unlessPublic === true && staysPublic(entry) ? readable : entry;
  });
}

/**
 * Removes the texts that come from local files which only their owner can read, because the output of a plan often ends up in a log.
 * `entries` has the paths of such files among the site's entries.
 */
export function withoutOwnerOnlyTexts(
  answer: PlanResponse,
  { directory, ownerOnly = new Set() }: Pick<Target, "directory" | "ownerOnly">,
  entries: ReadonlySet<string>,
): PlanResponse {
  if (ownerOnly.size + entries.size === 0) return answer;
  const owners = [...directory.groups(), ...directory.nodes()];
  const rendered = [...new Set(owners.map(({ settings }) => settings?.files))].flatMap((files) =>
    Object.entries(files ?? {}).flatMap(([path, file]) =>
      typeof file?.template === "string" && entries.has(templatePath(file.template)) ? path : [],
    ),
  );
  const paths = ownerOnly.union(new Set(rendered));
  const nodeFiles = answer.nodeFiles?.map((file) => {
    const { diff: _diff, ...summary } = file;
    return paths.has(file.path) ? summary : file;
  });
  const siteFiles = answer.siteFiles?.map((file) => {
    const { before: _before, after: _after, ...summary } = file;
    return entries.has(file.path) ? { ...summary, hidden: file.hidden ?? ("secret" as const) } : file;
  });
  const changed = [...answer.groups, ...answer.nodes].flatMap(({ values }) =>
    values.flatMap(({ path, after }) => (after === undefined ? [] : (nodeFileOf(path) ?? []))),
  );
  const published = paths
    .intersection(new Set([...changed, ...(nodeFiles ?? []).map(({ path }) => path)]))
    .difference(privatePathsOf(owners));
  return {
    ...answer,
    ...(nodeFiles && { nodeFiles }),
    ...(siteFiles && { siteFiles }),
    ...(published.size > 0 && { warnings: [...(answer.warnings ?? []), publishedWarning([...published])] }),
  };
}

/** Without this, a hidden text would suggest that the file is private on the nodes. */
function publishedWarning(paths: readonly string[]): string {
  const more = paths.length > mostNamed ? ` and ${paths.length - mostNamed} more` : "";
  return `all users of a node can read ${paths.slice(0, mostNamed).join(", ")}${more}, unless you set secret to true; the content is not shown, because only the owner can read the local files`;
}
