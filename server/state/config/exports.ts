import { z } from "zod";
import { isWithin, pathsOverlap } from "../../../common/paths.ts";
import { described, optional } from "../../base/lib/described.ts";
import type { ValidationError } from "../../base/lib/errors.ts";
import { systemPlace } from "../model/mount-points.ts";
import { headAlias, type HeadExport, parseNfsSource } from "../model/mounts.ts";
import { isCleanPath, pathLengthError } from "../model/settings/words.ts";
import { toggle } from "./field-types.ts";

/** An export of a file server, which nodes mount in place of a directory of the head. */
export const nfsSourceSchema = z.string().refine((text) => {
  const source = parseNfsSource(text);
  return source !== undefined && source.host !== headAlias && /^[\w/.+@-]+$/.test(source.path);
}, "expected a file server's export as HOST:/PATH, such as 10.0.1.5:/export/home");

const entry = z.strictObject({
  access: described(z.enum(["rw", "ro"], "expected rw or ro").default("rw"), "`rw` or `ro`."),
  mountPoint: optional(
    z.string().refine((text) => text === "none" || isCleanPath(text), {
      error: ({ input }) => pathLengthError(String(input)) ?? "expected a normalized absolute path, or none",
    }),
    "Where nodes mount the directory. The default is its path on the head. With `none`, only nodes that name it in their `mounts` setting mount it.",
  ),
  required: toggle(true, "Whether a node is `up` only once it has mounted the directory."),
  rootSquash: toggle(true, "Whether root on a node is mapped to `nobody`."),
  source: optional(
    nfsSourceSchema,
    "A file server's export, as HOST:/PATH, that nodes mount instead. The head then does not export the directory.",
  ),
});

/** The `exports` key: a map from directories to their options, which may be empty. */
export const exportsSchema = z
  .record(z.string(), entry.nullable(), { error: "expected a map of directories, such as /home: {}" })
  .transform((given) =>
    Object.entries(given).map(([key, options]): HeadExport => {
      const path = key.replace(/(?<=[^/])\/+$/, "");
      const { mountPoint = path, ...rest } = options ?? entry.parse({});
      return { path, ...rest, mountPoint: mountPoint === "none" ? undefined : mountPoint };
    }),
  )
  .default([]);

/** Directories of the head that hold its keys, its configuration or kernel interfaces. */
const privateDirectories = ["/boot", "/dev", "/etc", "/proc", "/root", "/run", "/sys"];

type Directories = {
  exports?: readonly HeadExport[];
  imageStore?: string;
  stateDirectory?: string;
  sharedDirectory?: string | undefined;
  templates?: string;
};

/** Checks that the exports are safe to serve and can all be mounted. */
export function* exportClashes(config: Directories): Generator<ValidationError> {
  const { exports = [] } = config;
  for (const [index, each] of exports.entries()) {
    const path = ["exports", each.path];
    const earlier = exports.slice(0, index);
    const message = directoryError(each, config) ?? nestingError(each, earlier, config);
    if (message !== undefined) {
      yield { path, message };
      continue;
    }
    const { mountPoint } = each;
    if (mountPoint === undefined) continue;
    const other = earlier.find((one) => one.mountPoint === mountPoint);
    const reason = other === undefined ? systemPlace(mountPoint) : `${other.path} is mounted there`;
    if (reason !== undefined)
      yield { path, message: `nodes cannot mount it at ${mountPoint}: ${reason}; set another mountPoint` };
  }
}

function directoryError({ path, access }: HeadExport, config: Directories): string | undefined {
  if (path === "/") return "the head's root directory must not be exported";
  if (!isCleanPath(path)) return pathLengthError(path) ?? "expected a normalized absolute path such as /home";
  if (!/^[A-Za-z0-9/._+@-]+$/.test(path)) return "the path may contain only letters, digits and /._+@-";
  const system = privateDirectories.find((directory) => isWithin(directory, path));
  if (system !== undefined) return `${system} is private to the head and must not be exported`;
  const { imageStore, stateDirectory, templates } = config;
  if (stateDirectory !== undefined && isWithin(path, stateDirectory))
    return `contains the state directory ${stateDirectory}, so nodes could read the secrets in it`;
  if (imageStore !== undefined && pathsOverlap(path, imageStore))
    return `overlaps the image store ${imageStore}, which is already exported`;
  if (access === "rw" && templates !== undefined && pathsOverlap(path, templates))
    return `overlaps the template directory ${templates}, so one node could change the files of all nodes`;
  return undefined;
}

function nestingError(
  { path, access }: HeadExport,
  earlier: readonly HeadExport[],
  { exports = [], sharedDirectory = "" }: Directories,
): string | undefined {
  if (path === sharedDirectory) return "is the shared directory, which is already exported";
  if (earlier.some((each) => each.path === path)) return "is listed twice";
  if (access === "rw") return undefined;
  const writable = [sharedDirectory, ...exports.flatMap((each) => (each.access === "rw" ? [each.path] : []))];
  const outer = writable.find((each) => each !== "" && each !== path && isWithin(each, path));
  return outer === undefined
    ? undefined
    : `cannot be read-only, because it is inside the writable export ${outer}`;
}

/** This is the longest lease that NFS-Ganesha 4 accepts. */
export const maxNfsLeaseSeconds = 120;
