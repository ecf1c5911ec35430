import { checkerOf } from "../../nodes/overlay/file-checkers.ts";
import type { Config } from "../../state/config/config.ts";
import type { Description } from "../../state/model/description.ts";
import { parseReference } from "../../state/model/image-reference.ts";
import { nearestName } from "../../state/model/nearest-name.ts";
import { definedImages, kindOf, type SiteFiles } from "../../state/model/site-files.ts";

/** A part of a site that was not checked, or not completely. */
export type Gap = { subject: string; reason: string };

/** Returns the parts of a site that only a head can check. */
export function gapsWithoutHead(
  { groups, nodes, services = [] }: Description,
  files: SiteFiles,
  config: Config | undefined,
): Gap[] {
  const owners = [...groups, ...nodes];
  const defined = definedImages(files);
  const gaps: Gap[] = [];
  const add = (subject: string, reason: string): void => void gaps.push({ subject, reason });
  for (const path of files.keys())
    if (kindOf(path) === "slurm") add(path, "only Slurm can check its content");
  for (const name of defined) add(`images.d/${name}`, "only a build can check its base, packages and script");
  for (const reference of new Set(owners.flatMap(({ image }) => image ?? []))) {
    const { name = reference, version } = parseReference(reference) ?? {};
    if (version === undefined && defined.includes(name)) continue;
    const near = version === undefined ? nearestName(name, defined) : undefined;
    add(
      `image ${reference}`,
      `it must be in the head's store${near === undefined ? "" : ` (did you mean ${near}?)`}`,
    );
  }
  const installed = [...new Set(owners.map(({ settings }) => settings?.files))].flatMap((each) =>
    Object.keys(each ?? {}),
  );
  for (const path of new Set(installed)) {
    const checker = checkerOf(path);
    if (checker !== undefined) add(path, `only the image's ${checker.program} can check its content`);
  }
  for (const { name } of services) add(`service ${name}`, "its port and certificate are on the head");
  if (config === undefined)
    add(
      "subnets and exports",
      "addresses and mounts must suit the head's configuration, which was not given",
    );
  add(
    "the running cluster",
    "only the head knows the hardware, the contents of images, and what the change would remove",
  );
  return gaps;
}
