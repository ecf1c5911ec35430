import { writeFileSync } from "node:fs";
import { generatedPages } from "./pages.ts";

for (const [name, render] of Object.entries(generatedPages)) {
  writeFileSync(new URL(`../${name}`, import.meta.url), render());
  console.log(`wrote docs/${name}`);
}
