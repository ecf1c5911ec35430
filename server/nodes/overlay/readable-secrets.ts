import { reconcile } from "../../base/lib/reconcile.ts";
import type { Component } from "../../state/host/components.ts";
import { readableSecrets, withAllTemplates } from "../../state/inventory/file-access.ts";
import type { Directory } from "../../state/model/directory.ts";
import { namesText } from "../../state/model/names-text.ts";
import { reportOf } from "../../state/problems/component-report.ts";
import type { HeadProblem } from "../../state/problems/open-problem.ts";
import type { Config } from "../../state/config/config.ts";
import type { NodeFiles } from "./node-files.ts";

type Deps = { config: Config; directory: Directory; nodeFiles: Pick<NodeFiles, "templateRevision"> };

/** Reports the stored secrets that all users of a node can read. It is shown only if there is one. */
export function readableSecretsComponent({ config, directory, nodeFiles }: Deps): Component {
  const found = reconcile({
    inputs: () => [directory.revision(), nodeFiles.templateRevision()],
    run: () =>
      readableSecrets(withAllTemplates(directory, config)).map(({ path, kind, nodes }): HeadProblem => {
        const text = `${path} holds ${kind}, and all users of ${namesText(nodes)} can read it`;
        return { kind: "readable-secret", subject: path, text };
      }),
  });
  return {
    name: "files",
    start: async () => {},
    stop: async () => {},
    isShown: () => found().length > 0,
    status: () => reportOf("the files of the nodes", found()),
  };
}
