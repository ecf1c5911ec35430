import { writeFileSync } from "node:fs";
import { generatedFiles } from "./pages.ts";

for (const [name, render] of generatedFiles) {
  writeFileSync(new URL(`../../${name}`, import.meta.url), render());
  console.log(`wrote ${name}`);
}
