import { editorSchema, schemaNames } from "../../server/cli/commands/site/editor-schemas.ts";
import { renderCliPage } from "./cli-page.ts";
import { renderConfigurationPage } from "./configuration-page.ts";
import { renderProblemsPage } from "./problems-page.ts";
import { renderRoutesPage } from "./routes-page.ts";

/** The generated pages, by file name in `docs/`. Their text does not depend on the machine or the environment. */
const generatedPages: Readonly<Record<string, () => string>> = {
  "cli.md": renderCliPage,
  "configuration.md": renderConfigurationPage,
  "problems.md": renderProblemsPage,
  "routes.md": renderRoutesPage,
};

/** All generated files, by their paths in the checkout. */
export const generatedFiles: ReadonlyMap<string, () => string> = new Map<string, () => string>([
  ...Object.entries(generatedPages).map(([name, render]) => [`docs/${name}`, render] as const),
  ...schemaNames.map(
    (name) =>
      [
        `examples/schemas/${name}.json`,
        () => `${JSON.stringify(editorSchema(name), undefined, 2)}\n`,
      ] as const,
  ),
]);
