import { packageName, packageTable } from "../server/base/os/system-packages.ts";
import { nodeImagePackage } from "../server/state/model/arch.ts";
import { imageArchitectures } from "../server/state/model/image-architecture.ts";

/** The packages that Provision's package needs. Of each inner list of `required`, one is enough. */
export type Relations = { required: string[][]; recommended: string[]; suggested: string[] };

/** Returns the packages of some kinds of packaging/requirements.txt that a family of distributions has. */
export function packagesOfKinds(family: "debian" | "el", ...kinds: readonly string[]): string[] {
  const rows = packageTable().packages.filter(({ kind }) => kinds.includes(kind));
  return [...new Set(rows.flatMap(({ debianPackage }) => packageName(debianPackage, family) ?? []))];
}

export function relationsFor(family: "debian" | "el"): Relations {
  const of = (...kinds: readonly string[]): string[] => packagesOfKinds(family, ...kinds);
  // Debian's policy forbids dependencies on essential packages.
  const always = family === "el" ? of("base", "head") : of("head");
  return {
    required: [
      ...always.map((name) => (name === "ipxe" ? [name, nodeImagePackage.name] : [name])),
      of("nfs"),
    ],
    recommended: [...(family === "el" ? [nodeImagePackage.name] : []), ...of("nat", "images")],
    suggested: of("frontend", "lab", ...imageArchitectures, "optional"),
  };
}
