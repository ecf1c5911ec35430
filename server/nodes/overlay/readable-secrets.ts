import { reconcile } from "../../base/lib/reconcile.ts";
import type { Component } from "../../state/host/components.ts";
import { readableSecrets } from "../../state/inventory/file-access.ts";
import type { Directory } from "../../state/model/directory.ts";
import { namesText } from "../../state/model/names-text.ts";
import { reportOf } from "../../state/problems/component-report.ts";
import type { HeadProblem } from "../../state/problems/open-problem.ts";

/** Reports the stored secrets that all users of a node can read. It is shown only if there is one. */
export function readableSecretsComponent(directory: Directory): Component {
  const found = reconcile({
    inputs: () => [directory.revision()],
    run: () =>
      readableSecrets(directory).map(({ path, kind, nodes }): HeadProblem => {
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
