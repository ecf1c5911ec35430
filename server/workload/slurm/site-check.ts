import { foldNames } from "../../../common/fold-names.ts";
import { messageOf, orUndefined, type ValidationError } from "../../base/lib/errors.ts";
import type { Directory } from "../../state/model/directory.ts";
import { hostArchitecture } from "../../state/model/image-architecture.ts";
import type { ImageCatalog } from "../../state/model/image.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import { bytesOf, kindOf, type SiteFiles } from "../../state/model/site-files.ts";
import { slurmdbdConf } from "./accounting/slurmdbd.ts";
import { syntaxError } from "./client.ts";
import type { SlurmCluster } from "./cluster.ts";
import { expandHostList, type Pairs, parseConf } from "./conf-syntax.ts";
import { findPinned, headImages } from "./pinned-images.ts";
import { checkStoredFiles } from "./site.ts";
import { reservedKeysIn, slurmConf } from "./slurm-conf.ts";

type Deps = { cluster: SlurmCluster; catalog: ImageCatalog };

/** Returns the errors in Slurm's files that can be found without Slurm and without a head. */
export function slurmFileFaults(files: SiteFiles): ValidationError[] {
  const textOf = (path: string): string => bytesOf(files.get(path) ?? { path }).toString();
  const layout = errorOf(() =>
    checkStoredFiles([...files.values()].filter(({ path }) => kindOf(path) === "slurm")),
  );
  return [
    ...(layout === undefined ? [] : [{ path: ["Slurm's files"], message: layout }]),
    ...lineFaults("slurm.conf", textOf("slurm.conf"), (line) => {
      const reserved = reservedKeysIn(line);
      return reserved.length === 0 ? undefined : `${reserved.join(", ")} cannot be set`;
    }),
    ...lineFaults("slurmdbd.conf", textOf("slurmdbd.conf"), (line) => errorOf(() => slurmdbdConf(line))),
  ];
}

/** Checks Slurm's files of a proposed site, of which the `changed` paths differ from the present ones. The warnings name what was not checked. */
export async function checkSlurmSite(
  { cluster, catalog }: Deps,
  proposed: Directory,
  changed: readonly string[],
): Promise<{ faults: ValidationError[]; warnings: string[] }> {
  const { layout, head, pinned } = cluster;
  const site = cluster.site(proposed);
  if (typeof site === "string") return { faults: [{ path: ["Slurm's files"], message: site }], warnings: [] };
  const others = changed.filter((path) => path !== "slurm.conf" && proposed.siteFiles().has(path));
  const warnings = others.length === 0 ? [] : [`not checked until Slurm loads them: ${others.join(", ")}`];
  const unchecked = (warning: string) => ({ faults: [], warnings: [...warnings, warning] });
  if (!changed.includes("slurm.conf") || site.conf === "") return { faults: [], warnings };
  if (cluster.setup?.controller !== undefined)
    return unchecked("slurm.conf has no effect on an existing controller");

  const members = proposed.nodes().filter((node) => cluster.roleOf(node, proposed) === "compute");
  // Before Slurm is enabled, any node may become a member.
  const candidates = members.length > 0 ? members : proposed.nodes();
  const unknown = unknownNodeFaults(
    site.conf,
    candidates.map(({ name }) => name),
  );
  if (unknown.length > 0) return { faults: unknown, warnings };
  const references = new Set(candidates.map((node) => cluster.imageOf(node, proposed)));
  const ofNodes = [...references].flatMap((each) => catalog.find(each, hostArchitecture) ?? []);
  const image = headImages(pinned, [...findPinned(pinned, catalog), ...ofNodes])?.controller;
  if (image === undefined)
    return unchecked("slurm.conf was not checked, because no built image of the nodes has Slurm");
  const nodes = candidates.map((node) => ({
    name: node.name,
    address: node.ip,
    groups: proposed.lineage(node.groups).map(({ group }) => group.name),
    hardware: undefined,
    parameters: effectiveSettings(node, proposed).slurm?.parameters ?? [],
  }));
  const faults = await firstRejectedLine(site.conf, (text) =>
    syntaxError(layout, image, slurmConf({ head, nodes, site: text })),
  );
  return { faults, warnings };
}

/** Slurm's parser accepts any name in a partition, but the controller does not start with an unknown one. */
function unknownNodeFaults(conf: string, members: readonly string[]): ValidationError[] {
  const namesIn = (records: readonly Pairs[], ...keys: string[]): string[] =>
    records
      .flatMap((pairs) => keys.flatMap((key) => pairs.get(key) ?? []))
      .flatMap((list) => (/[{}]/.test(list) ? [] : (orUndefined(() => expandHostList(list)) ?? [])));
  const known = new Set([...members, ...namesIn(parseConf(conf).records, "nodename", "nodeset")]);
  return lineFaults("slurm.conf", conf, (line) => {
    const unknown = namesIn(parseConf(line).records, "nodes").filter(
      (name) => !known.has(name) && name.toUpperCase() !== "ALL",
    );
    return unknown.length === 0 ? undefined : `Slurm has no compute node ${foldNames(unknown)}`;
  });
}

/** Finds the line by bisection, because many of Slurm's errors have none. */
async function firstRejectedLine(
  conf: string,
  errorIn: (text: string) => Promise<string | undefined>,
): Promise<ValidationError[]> {
  const message = await errorIn(conf);
  if (message === undefined) return [];
  const lines = logicalLines(conf);
  let [accepted, rejected, cause] = [-1, lines.length, message];
  while (rejected - accepted > 1) {
    const middle = (accepted + rejected) >> 1;
    const error = await errorIn(
      lines
        .slice(0, middle)
        .map(({ text }) => text)
        .join("\n"),
    );
    // A part of the file can have an error that a later line resolves.
    if (error?.split("; ").some((part) => message.includes(part)) === true)
      [rejected, cause] = [middle, error];
    else accepted = middle;
  }
  const line = lines[rejected - 1];
  return [
    {
      source: line === undefined ? "slurm.parameters" : `slurm.conf:${line.number}`,
      path: [],
      message: cause,
    },
  ];
}

function lineFaults(
  file: string,
  conf: string,
  errorIn: (line: string) => string | undefined,
): ValidationError[] {
  return logicalLines(conf).flatMap(({ number, text }) => {
    const message = errorIn(text);
    return message === undefined ? [] : [{ source: `${file}:${number}`, path: [], message }];
  });
}

/** A line that ends with a backslash continues on the next one. */
function logicalLines(conf: string): { number: number; text: string }[] {
  const lines: { number: number; text: string }[] = [];
  let continues = false;
  for (const [index, text] of conf.split("\n").entries()) {
    const last = lines.at(-1);
    if (continues && last !== undefined) last.text += `\n${text}`;
    else lines.push({ number: index + 1, text });
    continues = text
      .replace(/(?<!\\)#.*/, "")
      .trimEnd()
      .endsWith("\\");
  }
  return lines;
}

function errorOf(check: () => unknown): string | undefined {
  try {
    check();
    return undefined;
  } catch (error) {
    return messageOf(error);
  }
}
