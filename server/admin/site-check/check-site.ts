import { errorLocation, type ValidationError } from "../../base/lib/errors.ts";
import { TimeZones } from "../../nodes/overlay/time-zones.ts";
import type { Config } from "../../state/config/config.ts";
import { readCluster } from "../../state/inventory/file/read-cluster.ts";
import { contentUnavailable } from "../../state/inventory/file/source-content.ts";
import { Review } from "../../state/inventory/rules/review.ts";
import { planTarget } from "../../state/inventory/target.ts";
import { addressError } from "../../state/inventory/validate/change.ts";
import { sizeErrors } from "../../state/inventory/validate/size.ts";
import type { Description } from "../../state/model/description.ts";
import type { Directory } from "../../state/model/directory.ts";
import { privatePathsOf } from "../../state/model/settings/secret-files.ts";
import type { Settings } from "../../state/model/settings/settings.ts";
import { kindOf, type SiteEntry, type SiteFiles, siteFilesOf } from "../../state/model/site-files.ts";
import type { SourceFile } from "../../state/model/source-file.ts";
import { changeRules } from "../change-rules/rules.ts";
import { siteFileErrors } from "../site-plan/file-errors.ts";
import { affectedItems, neededItems, skipWarning } from "../site-plan/needed-items.ts";
import { templateUses } from "../site-plan/shown-changes.ts";
import { assumedConfig, emptyHead } from "./assumed-head.ts";
import { type Gap, gapsWithoutHead } from "./gaps.ts";
import { loadAll } from "../../features/features.ts";

/** A site as it was read from a checkout. All paths except `definitions` are relative to its directory. */
export type Checkout = {
  text: string;
  file: string;
  sources: readonly SourceFile[];
  entries: readonly SiteEntry[];
  /** The place of `images.d` on this machine. */
  definitions: string;
  /** The errors of the files that could not be read. */
  errors: readonly ValidationError[];
  warnings: readonly string[];
};

export type SiteCheck = { nodes: number; errors: ValidationError[]; warnings: string[]; notChecked: Gap[] };

/** Plans a site for a head without nodes or images. It writes no file and starts no program. */
export async function checkSite(checkout: Checkout, config: Config | undefined): Promise<SiteCheck> {
  const { description, placed, ...read } = readCluster(checkout.text, checkout.file, checkout.sources);
  const result: SiteCheck = {
    nodes: description.nodes.length,
    errors: [],
    warnings: [...checkout.warnings, ...read.warnings],
    notChecked: [],
  };
  const report = (errors: readonly ValidationError[], place = (error: ValidationError) => error): void => {
    for (const error of errors) {
      if (isUnavailable(error))
        result.notChecked.push({ subject: errorLocation(place(error)), reason: error.message });
      else result.errors.push(place(error));
    }
  };
  const files = siteFilesOf(checkout.entries);
  const ofFiles = [
    ...checkout.errors,
    ...(await siteFileErrors(files, [...description.groups, ...description.nodes], checkout.definitions)),
  ];
  report(ofFiles);
  const fileErrors = result.errors.length;
  // The cluster file reports each reference that could not be read a second time.
  const unread = new Set(checkout.errors.map(errorLocation));
  report(read.errors.filter((error) => !unread.has(errorLocation(error))));

  const { view, nodeFiles } = emptyHead(config ?? assumedConfig(description));
  const tooLarge = sizeErrors(description);
  report(tooLarge, placed);
  if (tooLarge.length > 0) return result;
  const { target, errors } = await planTarget(withKnownTimeZones(description, result.notChecked), view);
  const { directory } = target;
  const rules = changeRules({ nodeFiles, assumesNetwork: config === undefined });
  const review = new Review({ change: target, whole: directory, reject: checkout.file }, view, rules);
  const invalid = [...errors, ...(await review.notes("values")).errors];
  const concernsAssumedNetwork = ({ path: [, name = ""], message }: ValidationError): boolean => {
    const node = directory.byName(name);
    return config === undefined && node !== undefined && message === addressError(node.ip, view.site);
  };
  report(
    invalid.filter((error) => !concernsAssumedNetwork(error) && !concernsUnreadFile(error, checkout.errors)),
    placed,
  );

  const features = await loadAll("siteFiles");
  const isValid = result.errors.length === fileErrors;
  if (!isValid)
    result.notChecked.push({
      subject: "the files of the nodes",
      reason: `they are rendered once ${checkout.file} has no errors`,
    });
  else {
    const absent = absentTemplates(directory, files, config).filter(({ subject }) => !unread.has(subject));
    result.notChecked.push(...absent);
    const invalidFiles = ofFiles.map(({ source = "" }) => source.replace(/:\d+$/, ""));
    directory.applySiteFiles(
      withEmptyTemplates(files, [...invalidFiles, ...absent.map(({ subject }) => subject)]),
    );
    // The stage after this one judges running nodes, which a site does not have.
    const notes = await review.notes("results");
    report(notes.errors, placed);
    const misnamed = features.flatMap(({ errorsWithNodes }) => errorsWithNodes(files, directory));
    ofFiles.push(...misnamed);
    report(misnamed);
    result.warnings.push(...notes.warnings);
  }
  result.notChecked.push(...gapsWithoutHead(description, files, config));
  const needed = neededItems(directory, files, { defaultImage: config?.image, features });
  // An invalid cluster file does not show which files are needed.
  const isHarmless = (error: ValidationError): boolean =>
    isValid &&
    ofFiles.includes(error) &&
    error.source?.startsWith(`${checkout.file}:`) !== true &&
    affectedItems(error, needed).length === 0;
  result.warnings.push(...result.errors.filter(isHarmless).map(skipWarning));
  return { ...result, errors: result.errors.filter((error) => !isHarmless(error)) };
}

function isUnavailable({ reason }: ValidationError): boolean {
  return reason?.code === contentUnavailable.code;
}

/** An entry that only sets the owner or the mode of an unread file seems to have no content. */
function concernsUnreadFile({ path }: ValidationError, unread: readonly ValidationError[]): boolean {
  const [section, target, field] = path.slice(3);
  if (section !== "files" || field !== undefined) return false;
  return unread.some((error) => error.path[3] === "files" && `${target}/`.startsWith(`${error.path[4]}/`));
}

/** Returns the templates in use that the checkout lacks for a good reason. Any other missing template is an error. */
function absentTemplates(directory: Directory, files: SiteFiles, config: Config | undefined): Gap[] {
  const uses = templateUses([directory], privatePathsOf([...directory.groups(), ...directory.nodes()]));
  const mayBeOnHead =
    config === undefined
      ? !files.keys().some((path) => kindOf(path) === "template")
      : config.templates !== undefined;
  return [...uses].flatMap(([subject, isSecret]) => {
    if (files.has(subject)) return [];
    if (isSecret) return { subject, reason: "this template of a secret file is not in the directory" };
    return mayBeOnHead
      ? { subject, reason: "it is not in the directory, so the head's template directory must have it" }
      : [];
  });
}

/** Templates that have been reported are replaced, so that they cause no further errors. */
function withEmptyTemplates(files: SiteFiles, paths: readonly string[]): SiteFiles {
  const templates = paths.filter((path) => kindOf(path) === "template");
  return new Map([...files, ...siteFilesOf(templates.map((path) => ({ path, base64: "" })))]);
}

/** The small containers of CI systems often lack the time zone database, so every zone would be unknown. */
function withKnownTimeZones(description: Description, gaps: Gap[]): Description {
  const { groups, nodes } = description;
  const hasZones = [...groups, ...nodes].some(({ settings }) => settings?.timezone !== undefined);
  if (!hasZones || new TimeZones(undefined).error("Europe/Vienna") === undefined) return description;
  gaps.push({ subject: "time zones", reason: "this machine has no time zone database" });
  return { ...description, groups: groups.map(withoutTimeZone), nodes: nodes.map(withoutTimeZone) };
}

function withoutTimeZone<Owner extends { settings?: Settings }>(owner: Owner): Owner {
  const { timezone, ...settings } = owner.settings ?? {};
  return timezone === undefined ? owner : { ...owner, settings };
}
