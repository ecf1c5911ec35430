import { parseReference } from "../../model/image-reference.ts";
import { definedImages } from "../../model/site-files.ts";
import { updatedSiteFiles } from "../site-file-change.ts";
import { validateChange } from "../validate/change.ts";
import type { Notes, Proposed } from "./rule.ts";

/** Validates the single values, their uniqueness and the effective settings. */
export function validValues(review: Proposed): Notes {
  const { change, view, stored, restores, isWhole } = review;
  // The values of a renamed group are valid as they are, even if a new group could not have them.
  if (change.renamesGroup === true) return {};
  // An image can be built only after its definition has been applied.
  const defined = new Set(definedImages(updatedSiteFiles(stored.siteFiles(), change.siteFiles)));
  const hasImage = (reference: string): boolean => {
    const { name = "", version } = parseReference(reference) ?? {};
    return (version === undefined && defined.has(name)) || view.hasImage(reference);
  };
  const result = isWhole || change.removedGroups.length > 0 ? review.proposed : undefined;
  return { errors: validateChange(change, { ...view, hasImage }, result, restores) };
}
