// Lets Node run Provision's TypeScript sources from node_modules, where it does not strip types by itself. See scripts/entry.sh.
import { readFileSync } from "node:fs";
import { registerHooks, stripTypeScriptTypes } from "node:module";

registerHooks({
  load: (url, context, nextLoad) =>
    url.startsWith("file:") && url.endsWith(".ts")
      ? {
          format: "module",
          source: stripTypeScriptTypes(readFileSync(new URL(url), "utf8")),
          shortCircuit: true,
        }
      : nextLoad(url, context),
});
