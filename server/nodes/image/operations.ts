import { z } from "zod";
import { formatBytes } from "../../../common/sizes.ts";
import { AppError } from "../../base/lib/errors.ts";
import { currentTag } from "../../state/model/image-reference.ts";
import { operation, type HistoryEntry } from "../../state/model/operation.ts";
import { architecture, dryRun, flag, optionalText, text } from "../../state/model/request-fields.ts";
import type { ImageChangeResponse } from "../../state/model/responses/images.ts";
import type { ImageUseCases } from "./use-cases.ts";

type Deps = { images: Pick<ImageUseCases, "library"> };

const tagMove = {
  tag: optionalText.describe("The tag to move. Default: `current`."),
  architecture,
  dryRun,
  withoutStandby: flag.describe("Move the tag even if the standby head lacks the version."),
};
const withoutStandby = [
  "--without-standby",
  "move the tag even if the standby head lacks the version",
] as const;
const withoutHead =
  "No head and no configuration file are required; without one, the image store is /var/lib/provision/images.";
const notes = ["Nodes load this version at their next boot."];

/** The number of untagged versions of each image that are kept by default. */
const defaultKeep = 3;

export const imageOperations = {
  "POST /api/v1/images/promote": operation({
    summary: "Move a tag to an image version",
    role: "admin",
    request: z.strictObject({
      reference: text.describe("The version, as `NAME@VERSION` or `NAME:TAG`."),
      ...tagMove,
      force: flag.describe(
        "Make the version current even if it lacks drivers or edits of shell-image, or has other IDs.",
      ),
    }),
    response: "imageChange",
    run: (request, { images }: Deps) =>
      images.library.promote(request.reference, request.tag ?? currentTag, request.dryRun === true, request),
    history: ({ reference }) => entry("promote", reference),
    commands: {
      "promote-image": {
        summary: "point a tag at another image version",
        description: `Atomically points a tag at the given version. Nodes that use the tag get this version at their next boot; running nodes are not affected. The default tag is "current", which nodes boot when their image is given without a tag or version. Use rollback-image to undo a promotion.

A version becomes current only if a build would allow that: it must keep the drivers, the edits of shell-image and the accounts' IDs of the current one. A return to a NAME@VERSION that has been current is not refused.

A tag has one version for each architecture. NAME:TAG promotes all of them; NAME@VERSION moves the tag only for the architecture of that version.

For a canary rollout, build with --tag canary and boot a few nodes from it (add-group canary --image debian-13:canary, then set-node n001 --group canary,compute). If they work, promote debian-13:canary.`,
        examples: [
          ["provision promote-image debian-13:canary", "make the canary version the current one"],
          ["provision promote-image debian-13@20261122-3f9a1c04", "make a specific version the current one"],
          [
            "provision promote-image debian-13@20261122-3f9a1c04 --tag canary",
            "change only the nodes that boot debian-13:canary",
          ],
        ],
        inputs: {
          reference: ["<image>", "version to promote: NAME@VERSION or NAME:TAG"],
          tag: ["--tag <name>", "tag to point at the version (default: current)"],
          architecture: [
            "--architecture <name>",
            "promote only the version for amd64 or arm64 (default: every architecture of the tag)",
            "architecture",
          ],
          withoutStandby,
          force: ["--force", "accept lost drivers, lost edits of shell-image and changed IDs"],
        },
        output: (change) => linesOf("move", change),
      },
    },
    buttons: {
      "promote-image": {
        verb: "Promote",
        subject: "reference",
        notes,
        // The plan accepts every loss, so that it can show them with the check box.
        input: (values, isPlan) => ({
          reference: values("reference"),
          force: isPlan || values("force") !== "",
        }),
        outcome: ({ lines, warnings = [] }) => ({
          lines,
          failed: [],
          warnings,
          options: warnings.length === 0 ? [] : [{ name: "force", label: "Promote it with these losses" }],
        }),
      },
    },
  }),
  "POST /api/v1/images/rollback": operation({
    summary: "Move a tag back to its previous version",
    role: "admin",
    request: z.strictObject({ name: text, ...tagMove }),
    response: "imageChange",
    run: (request, { images }: Deps) =>
      images.library.rollback(
        request.name,
        request.tag ?? currentTag,
        request.dryRun === true,
        request.architecture,
        request.withoutStandby,
      ),
    history: ({ name }) => entry("roll back", name),
    commands: {
      "rollback-image": {
        summary: "point a tag back at its previous image version",
        description: `Points "current", or another tag, back at the version it had before. Each further rollback goes back one more version; removed versions are skipped. Nodes get the version at their next boot. Each architecture of a tag has its own history.`,
        examples: [
          ["provision rollback-image debian-13", "return to the previous version"],
          ["provision rollback-image debian-13 --dry-run", "show which version a rollback would restore"],
          ["provision rollback-image debian-13 --tag canary", "roll back the canary tag"],
          ["provision rollback-image debian-13 --architecture arm64", "roll back only the arm64 nodes"],
        ],
        inputs: {
          name: ["<image>", "image name"],
          tag: ["--tag <name>", "tag to roll back (default: current)"],
          architecture: [
            "--architecture <name>",
            "amd64 or arm64; required if the tag has both",
            "architecture",
          ],
          withoutStandby,
        },
        output: (change) => linesOf("move", change),
      },
    },
    buttons: { "rollback-image": { verb: "Roll back", subject: "name", carries: ["architecture"], notes } },
  }),
  "POST /api/v1/images/collect": operation({
    summary: "Delete unused image versions",
    role: "admin",
    request: z.strictObject({
      name: optionalText,
      keep: z
        .int()
        .min(0)
        .max(10_000)
        .exactOptional()
        .describe(`Untagged versions to keep. Default: ${defaultKeep}.`),
      dryRun,
    }),
    response: "imageChange",
    run: (request, { images }: Deps) =>
      images.library.collect(request.name, request.keep ?? defaultKeep, request.dryRun === true),
    history: () => entry("remove", "unused image versions"),
    commands: {
      "collect-images": {
        summary: "remove unused image versions",
        description: `Removes unused versions from the image store. A version is kept if it has a tag, if the configuration file, a group or a node refers to it, if a node is running it, if rollback-image would return to it, or if it is the base of such a version. The newest untagged versions of each image and architecture are also kept (see --keep).

${withoutHead}`,
        examples: [
          ["provision collect-images --dry-run", "list the versions that would be removed"],
          ["provision collect-images debian-13 --keep 0", "remove every unused version of debian-13"],
        ],
        inputs: {
          name: ["[image]", "image name (default: all images)"],
          keep: [
            "--keep <count>",
            `number of untagged versions to keep per image and architecture (default: ${defaultKeep})`,
            { least: 0, most: 9999 },
          ],
        },
        output: (change) => linesOf("remove", change),
      },
    },
  }),
  "DELETE /api/v1/images/:reference": operation({
    summary: "Delete an image (NAME), a version (NAME@VERSION) or a tag (NAME:TAG)",
    role: "admin",
    request: z.strictObject({ reference: text, architecture, dryRun }),
    response: "imageChange",
    run: (request, { images }: Deps) =>
      images.library.remove(request.reference, request.dryRun === true, request.architecture),
    history: ({ reference }) => entry("remove", reference),
    commands: {
      "remove-image": {
        summary: "remove an image, a version or a tag",
        description: `Removes a whole image (NAME) or one version (NAME@VERSION) from the image store, or removes only a tag (NAME:TAG). It does not ask for confirmation.

A whole image cannot be removed while any of its versions is used, while another image is built on it, or while it is rebuilt on a schedule. Its definition stays.

A version cannot be removed while it has a tag, while the configuration file, a group or a node refers to it, or while a node is running it, because that node would lose its root file system. The error lists what still uses the version.

${withoutHead}`,
        examples: [
          ["provision remove-image work", "remove all versions of work"],
          ["provision remove-image debian-13@20261122-3f9a1c04", "remove one version"],
          ["provision remove-image debian-13:canary", "remove the tag and keep the version"],
          [
            "provision remove-image debian-13:current --architecture arm64",
            "stop offering the image to arm64 machines",
          ],
          ["provision collect-images --dry-run", "list the unused versions"],
        ],
        inputs: {
          reference: ["<image>", "image, version or tag: NAME, NAME@VERSION or NAME:TAG"],
          architecture: [
            "--architecture <name>",
            "remove a tag only for amd64 or arm64 (default: for every architecture)",
            "architecture",
          ],
        },
        check: ({ reference }) => {
          if (reference === "")
            throw new AppError("invalid", "image: expected NAME, NAME@VERSION or NAME:TAG");
        },
        output: (change) => linesOf("remove", change),
      },
    },
    buttons: {
      "remove-image": {
        verb: "Remove",
        subject: "reference",
        isDestructive: true,
        outcome: ({ lines }) => ({ lines: lines.map((line) => `${line}: removed`), failed: [] }),
      },
    },
  }),
};

function entry(verb: string, subject: string): HistoryEntry<ImageChangeResponse> {
  return {
    attempt: `${verb} ${subject}`,
    summary: ({ changed, lines }) => (changed.length === 0 ? undefined : `${verb} ${lines.join(", ")}`),
  };
}

/** Returns one line for each change to the image store, and one for the space freed. */
function linesOf(verb: string, change: ImageChangeResponse): string[] {
  const { lines, changed, freedBytes } = change;
  const prefix = change.dryRun && changed.length > 0 ? `would ${verb}: ` : "";
  return [
    ...lines.map((line) => `${prefix}${line}`),
    ...(freedBytes > 0 ? [`${change.dryRun ? "would free" : "freed"} ${formatBytes(freedBytes)}`] : []),
    ...(change.warnings ?? []).map((warning) => `warning: ${warning}`),
    ...(lines.length === 0 ? ["nothing to remove"] : []),
  ];
}
