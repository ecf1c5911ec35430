import { orUndefined } from "../../base/lib/errors.ts";
import { sshdWarningsOf } from "../../state/inventory/validate/sshd.ts";
import type { Directory } from "../../state/model/directory.ts";
import { namesText } from "../../state/model/names-text.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import { contentOf } from "../../state/model/settings/file-content.ts";
import type { NodeFile } from "../../state/model/settings/settings.ts";
import { sshdConfigFile } from "../../state/model/settings/sshd.ts";
import { includesOwnFiles } from "./files/kept-includes.ts";
import type { NodeFiles } from "./node-files.ts";

/** Returns a warning for each of the nodes' files that may disable a file of Provision. */
export function fileWarnings(
  nodeFiles: Pick<NodeFiles, "siteFilesAt">,
  nodes: readonly ClusterNode[],
  directory: Directory,
): string[] {
  const warningsOf = (node: ClusterNode, path: string, { content, link }: NodeFile): string[] => {
    if (link !== undefined)
      return includesOwnFiles(path) || path === sshdConfigFile
        ? [`${path}: the image's file includes Provision's configuration; make sure that ${link} does too`]
        : [];
    if (content !== undefined || path !== sshdConfigFile) return [];
    const [file] = orUndefined(() => nodeFiles.siteFilesAt(node, directory, [path])) ?? [];
    return file === undefined
      ? []
      : sshdWarningsOf({ files: { [path]: { content: contentOf(file.content) } } });
  };
  const known = new Map<object, string[]>();
  const found = new Map<string, string[]>();
  for (const node of nodes) {
    const { files = {} } = effectiveSettings(node, directory);
    const warnings = known.getOrInsertComputed(files, () =>
      Object.entries(files).flatMap(([path, file]) => warningsOf(node, path, file)),
    );
    for (const warning of warnings) found.getOrInsert(warning, []).push(node.name);
  }
  return [...found].map(([warning, names]) => `${warning} (${namesText(names)})`);
}
