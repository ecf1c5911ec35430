import { reconcile } from "../../base/lib/reconcile.ts";
import type { Component } from "../../state/host/components.ts";
import { readableSecrets, withAllTemplates } from "../../state/inventory/file-access.ts";
import type { Directory } from "../../state/model/directory.ts";
import { namesText } from "../../state/model/names-text.ts";
import type { NodeFile } from "../../state/model/settings/settings.ts";
import { reportOf } from "../../state/problems/component-report.ts";
import type { HeadProblem } from "../../state/problems/open-problem.ts";
import type { Config } from "../../state/config/config.ts";
import type { NodeFiles } from "./node-files.ts";
import { isOwnTemplate } from "./unmarked-secrets.ts";

type Deps = { config: Config; directory: Directory; nodeFiles: Pick<NodeFiles, "templateRevision"> };

/** Reports the stored secrets that all users of a node can read. It is shown only if there is one. */
export function readableSecretsComponent({ config, directory, nodeFiles }: Deps): Component {
  const found = reconcile({
    inputs: () => [directory.revision(), nodeFiles.templateRevision()],
    run: () => {
      const all = withAllTemplates(directory, config);
      const isOwn = ({ template }: NodeFile): boolean =>
        template !== undefined && isOwnTemplate(config, directory.siteFiles(), template);
      const withheld = readableSecrets(all, isOwn).map(({ path, kind, nodes }) => ({
        path,
        text: `the template of ${path} holds ${kind}, but its entry does not set secret; it reaches ${namesText(nodes)} only at a boot, and only its owner can then read it`,
      }));
      const readable = readableSecrets(all, (file) => file.mode === undefined && !isOwn(file)).map(
        ({ path, kind, nodes }) => ({
          path,
          text: `${path} holds ${kind}, and all users of ${namesText(nodes)} can read it`,
        }),
      );
      // A subject has one problem, and a secret that users can read is the more urgent one.
      const texts = new Map([...withheld, ...readable].map(({ path, text }) => [path, text]));
      return [...texts].map(([subject, text]): HeadProblem => ({ kind: "readable-secret", subject, text }));
    },
  });
  return {
    name: "files",
    start: async () => {},
    stop: async () => {},
    isShown: () => found().length > 0,
    status: () => reportOf("the files of the nodes", found()),
  };
}
