import { dirname, join } from "node:path";
import { AppError, errorLocation, type ValidationError } from "../../base/lib/errors.ts";
import { hostArchitecture } from "../../state/model/image-architecture.ts";
import { isImageName } from "../../state/model/image-reference.ts";
import { isDerivedDefinition, readDerivedDefinition } from "./edit/derived-definition.ts";
import { checkDefinedName } from "./recipe.ts";

/** Parses one definition in a site's `images.d`. The errors name files by their paths in the site. */
export function definitionErrors(definitions: string, name: string): ValidationError[] {
  const directory = join(definitions, name);
  const source = `images.d/${name}/image.yaml`;
  if (!isImageName(name))
    return [
      { source, path: [], message: "an image's name has only lower-case letters, digits, dots and hyphens" },
    ];
  try {
    if (isDerivedDefinition(directory)) readDerivedDefinition(directory, name, hostArchitecture);
    else checkDefinedName(directory, name, undefined);
    return [];
  } catch (error) {
    if (!(error instanceof AppError)) throw error;
    const inSite = (text: string): string => text.replaceAll(`${dirname(definitions)}/`, "");
    if (error.errors.length === 0) return [{ source, path: [], message: inSite(error.message) }];
    return error.errors.map((each) => ({
      source: inSite(errorLocation(each)),
      path: [],
      message: inSite(each.message),
    }));
  }
}
