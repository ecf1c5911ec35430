import { buildRequested } from "../../../image/build-recipe.ts";
import type { BuildRequest } from "../../../image/recipe.ts";
import { createImageCatalog, manifestOf } from "../../../image/versions.ts";
import { systemClock } from "../../../lib/clock.ts";
import { AppError } from "../../../lib/errors.ts";
import { currentTag, parseReference } from "../../../model/image-reference.ts";
import { type SlurmImage, slurmPackages } from "../../../model/slurm.ts";
import { createProgressReport } from "../../output/progress.ts";
import type { Run } from "../../run.ts";
import { siteDefinitionsOf } from "../images/image-store.ts";
import { flagSettings } from "../images/node-image-flags.ts";

/** A build that adds Slurm's packages to the image that `reference` selects, or removes them. */
export type ImageBuild = { reference: string; tag: string; request: BuildRequest };

/** Returns the builds that add the missing packages. @throws AppError if nodes are pinned to a version that lacks them */
export function additionBuilds(images: readonly SlurmImage[]): ImageBuild[] {
  return images
    .filter(({ missingPackages }) => missingPackages.length > 0)
    .map(({ reference, version: found, missingPackages }) => {
      const { name = reference, tag = currentTag, version } = parseReference(reference) ?? {};
      if (version !== undefined) {
        throw new AppError(
          "conflict",
          `the nodes boot the fixed version ${reference}, which ${found === undefined ? "does not exist" : "lacks Slurm"}`,
          {
            hint: `set their image to ${name}, or to a version with the packages ${slurmPackages.join(", ")}`,
          },
        );
      }
      return { reference, tag, request: { name, packages: missingPackages } };
    });
}

/** Returns the builds that remove Slurm's packages where they are not part of the image's definition. */
export function removalBuilds(images: readonly SlurmImage[], store: string): ImageBuild[] {
  const catalog = createImageCatalog(store);
  return images.flatMap(({ reference }) => {
    const { name = reference, tag = currentTag, version } = parseReference(reference) ?? {};
    const image = version === undefined ? catalog.find(reference) : undefined;
    const added = image === undefined ? [] : (manifestOf(image)?.additions?.packages ?? []);
    const removedPackages = added.filter((each) => slurmPackages.includes(each));
    return removedPackages.length === 0 ? [] : [{ reference, tag, request: { name, removedPackages } }];
  });
}

/** Runs the builds, unless this is a dry run, and prints a line for each. */
export async function runBuilds(run: Run, builds: readonly ImageBuild[]): Promise<void> {
  const { json = false, dryRun = false } = run.options;
  const settings = flagSettings(run);
  for (const { reference, tag, request } of builds) {
    const change =
      request.packages === undefined
        ? `without ${request.removedPackages?.join(", ")}`
        : `with ${request.packages.join(", ")}`;
    if (!json)
      run.terminal.out(`${dryRun ? "would rebuild" : "rebuilding"} the image ${reference} ${change}`);
    if (dryRun) continue;
    const report = createProgressReport(run.terminal, systemClock);
    const timer = setInterval(report.tick, 1000);
    try {
      await buildRequested(request, {
        ...settings,
        architecture:
          createImageCatalog(settings.store).find(reference)?.architecture ?? settings.architecture,
        siteDirectory: siteDefinitionsOf(run),
        tag,
        force: false,
        onProgress: report.update,
        signal: run.context.interrupt(),
        log: run.log(),
      });
    } finally {
      clearInterval(timer);
      report.end();
    }
  }
}
