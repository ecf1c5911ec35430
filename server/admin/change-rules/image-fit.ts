import type { ValidationError } from "../../base/lib/errors.ts";
import { newFitErrors } from "../../netboot/boot/fit-errors.ts";
import { newImageConflicts } from "../../nodes/overlay/image-conflicts.ts";
import type { ProgramChecks } from "../../nodes/overlay/program-checks.ts";
import type { Rule } from "../../state/inventory/rules/rule.ts";
import { rejection } from "../../state/model/inventory-errors.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import type { EffectiveSettings } from "../../state/model/settings/settings.ts";

export type ImageFacts = Parameters<typeof newFitErrors>[0] &
  Parameters<typeof newImageConflicts>[0] & { programChecks: ProgramChecks };

/**
 * Returns the rule that a node's root file and partitions fit its hardware, and that its files can be installed over its image and are
 * accepted by the image's programs.
 */
export function imageFit(facts: ImageFacts): Rule {
  return async ({ touched, proposed }) => {
    const needingSpace = touched.filter((node) => needsSpace(effectiveSettings(node, proposed)));
    const withFiles = touched.filter((node) => effectiveSettings(node, proposed).files !== undefined);
    const warnings: string[] = [];
    const errors = [
      ...(needingSpace.length === 0 ? [] : await newFitErrors(facts, needingSpace, proposed)),
      ...newImageConflicts(facts, withFiles, proposed),
      ...(await facts.programChecks.errors(withFiles, proposed, (warning) => warnings.push(warning))),
    ];
    return {
      errors,
      rejection: { message: rejectionOf(errors), reason: { code: "invalid-values" } },
      warnings,
    };
  };
}

/** Returns true if a node copies its root file to RAM or a disk, or has a partition of a fixed size. */
function needsSpace({ root, filesystems = {} }: EffectiveSettings): boolean {
  return (
    root === "ram" || root === "disk" || Object.values(filesystems).some(({ size }) => size !== undefined)
  );
}

/** A path has the form `node NAME settings FIELD …`. */
function rejectionOf(errors: readonly ValidationError[]): string {
  if (errors.every(({ path }) => path.at(-1) === "root")) return rejection.roots;
  return errors.some(({ path }) => path[3] === "files") ? rejection.files : rejection.partitions;
}
