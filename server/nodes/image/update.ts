import type { ImageVersion } from "../../state/model/image.ts";
import { buildRecipe, type RequestOptions } from "./build-recipe.ts";
import type { BuildResult } from "./build.ts";
import { prepareArchitecture } from "./cross-build.ts";
import { upgradeCopy } from "./edit/derive.ts";
import { tagVersions } from "./tagging.ts";
import { storedVersion } from "./versions.ts";
import type { BuildRequest } from "./recipe.ts";
import { planUpdate, stepText } from "./update-plan.ts";

/** `bases` are the new versions of the image's bases, the lowest first. */
export type UpdateResult = BuildResult & { bases: ImageVersion[] };

/** Rebuilds an image and its bases with the latest packages. No tag moves unless every build has succeeded. */
export async function updateImage(request: BuildRequest, given: RequestOptions): Promise<UpdateResult> {
  const steps = planUpdate(request, given);
  const options = await prepareArchitecture(given);
  const built: ImageVersion[] = [];
  for (const [index, step] of steps.entries()) {
    const stepOptions: RequestOptions = {
      ...options,
      force: true,
      isUpdate: true,
      tag: undefined,
      base: built.at(-1),
      onProgress: ({ phase, percent }) =>
        options.onProgress({
          phase: `${step.name}: ${phase}`,
          percent: Math.floor((100 * index + percent) / steps.length),
        }),
    };
    if ("original" in step) options.onNote?.(`the update has to ${stepText(step)}`);
    const { version } =
      "recipe" in step
        ? await buildRecipe(step.recipe, stepOptions, [])
        : await upgradeCopy(step.original, stepOptions);
    built.push(version);
  }
  await tagVersions(
    built.map((version, index) => ({ version, tag: steps[index]?.tag })),
    options,
  );
  const tagged = built.map((version) => storedVersion(options.store, version));
  const version = tagged.pop();
  if (version === undefined) throw new Error("an update has at least one step");
  return { version, cached: false, bases: tagged };
}
