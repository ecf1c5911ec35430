import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { checkOut } from "../support/release-checkout.ts";
import { thisCheckout } from "./head.ts";
import { release } from "./release.ts";
import { ours } from "./report.ts";
import type { Workplace } from "./workplace.ts";

/** A version of Provision to measure. `support` imports a file of its own `test/support`, which matches its stored formats. */
export type Version = { name: string; checkout: string; support: <Module>(file: string) => Promise<Module> };

/** Returns this checkout, and one of the release. */
export async function pairVersions(workplace: Workplace): Promise<Version[]> {
  const old = workplace.scratch("release");
  await checkOut(release.commit, old);
  // Both versions name their namespaces by this process and a counter.
  const netns = join(old, "test/support/netns.ts");
  writeFileSync(netns, readFileSync(netns, "utf8").replace("let rackCount = 0", "let rackCount = 900"));
  return Object.entries({ [ours]: thisCheckout, [release.name]: old }).map(([name, checkout]) => ({
    name,
    checkout,
    support: (file) => import(join(checkout, "test/support", file)),
  }));
}
