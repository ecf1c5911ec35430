import { fileVersion } from "../../base/os/file-version.ts";
import { findTemplateFile, type Templates, templatesFrom } from "../../base/template/engine.ts";
import { bytesOf, kindOf, type SiteFiles, templatePath } from "../../state/model/site-files.ts";
import { entriesInEffect, ownPlace, type OwnPlaces } from "../../state/site-files/own-files.ts";
import { missingTemplate } from "./files/custom-files.ts";
import { siteDialect } from "./files/site-dialect.ts";

/** Returns the applied templates together with those in the head's template directory, or undefined if there are neither. */
export function siteTemplates(places: OwnPlaces, files: SiteFiles): Templates | undefined {
  const directory = places.templates;
  if (directory === undefined && !files.keys().some((path) => kindOf(path) === "template")) return undefined;
  const verdicts = new Map<string, { version: string; isInEffect: boolean }>();
  const isInEffect = (path: string): boolean => {
    const place = ownPlace(places, path);
    if (place === undefined) return true;
    const version = fileVersion(place);
    let verdict = verdicts.get(path);
    if (verdict?.version !== version) {
      verdict = { version, isInEffect: entriesInEffect(places, files, (each) => each === path).length > 0 };
      verdicts.set(path, verdict);
    }
    return verdict.isInEffect;
  };
  return templatesFrom((name) => {
    const entry = files.get(templatePath(name));
    if (entry !== undefined && isInEffect(entry.path))
      return { place: entry.path, version: "stored", read: () => bytesOf(entry) };
    if (directory === undefined) throw missingTemplate(name);
    return findTemplateFile(directory, name);
  }, siteDialect);
}
