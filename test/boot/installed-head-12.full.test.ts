import { testInstalledHead } from "./installed-head/scenario.ts";

testInstalledHead(12);
