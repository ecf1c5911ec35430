import { renderCliPage } from "./cli-page.ts";
import { renderConfigurationPage } from "./configuration-page.ts";
import { renderRoutesPage } from "./routes-page.ts";

/** The generated pages, by file name in `docs/`. Their text does not depend on the machine or the environment. */
export const generatedPages: Readonly<Record<string, () => string>> = {
  "cli.md": renderCliPage,
  "configuration.md": renderConfigurationPage,
  "routes.md": renderRoutesPage,
};
