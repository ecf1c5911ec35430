import { z } from "zod";
import { described, optional } from "../../base/lib/described.ts";
import {
  currentTag,
  isImageName,
  isTagName,
  parseReference,
  referenceLengthError,
} from "../model/image-reference.ts";
import { apiSchema } from "./api-schema.ts";
import { bootKeys } from "./boot-keys.ts";
import { cronPatterns } from "./cron.ts";
import { exportsSchema, nfsSourceSchema } from "./exports.ts";
import { absolutePath, flag, port, section } from "./field-types.ts";
import { mirrorsSchema } from "./mirror-keys.ts";
import { networkKeys } from "./network-keys.ts";
import { nodeKeys } from "./node-keys.ts";
import { switchKeys } from "./switch-keys.ts";
import { testClusterSchema } from "./test-keys.ts";

const imageReference = z.string().refine((text) => parseReference(text) !== undefined, {
  error: ({ input }) => referenceLengthError(String(input)) ?? "expected an image such as debian-13",
});
const imageName = z
  .string()
  .refine(isImageName, "expected the name of an image, such as debian-13, of at most 63 characters");
const cron = z
  .string()
  .refine(
    (text) => cronPatterns(text).length > 0,
    'expected a cron expression such as "0 3 * * 0" (Sundays at 03:00)',
  );
const tag = z.string().refine(isTagName, "expected a tag such as canary, of at most 32 characters");
const imageBuild = z.strictObject({
  schedule: described(cron, "When to build, as a cron expression."),
  tag: described(tag.default(currentTag), "The tag that moves to the new version after a successful build."),
  update: optional(
    flag,
    "If true, the build also updates the image's bases, as `build-image --update` does.",
    true,
  ),
  keep: described(
    z.int("expected a number of versions").min(0, "must be at least 0").default(3),
    "The number of untagged versions to retain.",
  ),
  timeoutMinutes: optional(
    z.int("expected a number of minutes").min(1, "must be at least 1").max(10_080, "must be at most a week"),
    "A build that takes longer is stopped and reported. The default is 240, and 1440 for another architecture than the head's.",
    60,
  ),
});

const ports = section({
  dhcp: described(port.default(67), "The UDP port of the DHCP server."),
  bootServer: described(port.default(4011), "The UDP port of the PXE boot server and proxyDHCP."),
  tftp: described(port.default(69), "The UDP port for TFTP requests."),
  http: described(
    port.default(8080),
    "The TCP port for boot files and agent reports, and the UDP port for heartbeats.",
  ),
  nfs: described(port.default(2049), "The TCP port of the NFS server."),
  logs: described(port.default(8514), "The TCP port to which nodes send their journals."),
});

/** The format of the configuration file. A file without `version` has version 1. */
export const configVersion = 1;

/** Defines every key, in the order of the file that `provision init` writes. `checkConfig` adds the checks between keys. */
export const configSchema = z.strictObject({
  version: described(
    z.literal(configVersion, `expected ${configVersion}`).default(configVersion),
    "The version of this file's format.",
  ),
  ...networkKeys,
  ...switchKeys,
  image: described(
    imageReference.default("debian-13"),
    "The default image, for nodes that do not set one or inherit one from a group: NAME, NAME:TAG or NAME@VERSION.",
  ),
  images: described(
    z.record(imageName, imageBuild).default({}),
    "Images to rebuild on a schedule, by name. By default, none are rebuilt.",
    { "debian-13": { schedule: "0 3 * * 0", tag: currentTag, update: true, keep: 3 } },
  ),
  imageMaxAgeDays: described(
    z.int("expected a number of days").min(0, "must be at least 0").default(45),
    "An image in use is reported as old if its packages are older than this. 0: never.",
  ),
  mirrors: described(
    mirrorsSchema,
    "Mirrors for image builds. Each is an http:// or https:// URL or a local directory. Changes apply to the next build, without a restart.",
  ),
  imageStore: described(
    absolutePath.default("/var/lib/provision/images"),
    "The directory that holds the images. It is exported read-only over NFS.",
  ),
  stateDirectory: described(
    absolutePath.default("/var/lib/provision"),
    "The directory for the database, its backups, the DHCP leases and the NFS server's state.",
  ),
  socket: described(
    absolutePath.default("/run/provision/api.sock"),
    "The Unix socket through which the provision command reaches the running head. Only root and members of the group `provision` can use it.",
  ),
  api: described(apiSchema, "The TCP listener for the REST API, the metrics and the dashboard."),
  sharedDirectory: described(
    z
      .union([z.literal("none"), absolutePath], "expected an absolute path, or none")
      .transform((path) => (path === "none" ? undefined : path))
      .prefault("/srv/provision/shared"),
    "The directory on the head that every node mounts read-write at /shared. With `none`, nodes have no /shared, unless `sharedSource` is set.",
  ),
  sharedSource: optional(
    nfsSourceSchema,
    "A file server's export, as HOST:/PATH, from which nodes mount /shared over NFS, so that it does not depend on one head. The head then does not export sharedDirectory. Mount the same export there yourself.",
    "10.0.1.5:/export/shared",
  ),
  slurmDirectory: optional(
    absolutePath,
    "A directory for Slurm's queue and accounting database that both heads mount from a file server. The head moves them there. If unset, the queue is in the state directory.",
    "/mnt/slurm",
  ),
  exports: described(
    exportsSchema,
    "More directories of the head to export over NFS. Every node mounts them when it boots.",
    { "/home": {}, "/opt": { access: "ro" } },
  ),
  ...bootKeys,
  ...nodeKeys,
  testCluster: described(
    testClusterSchema,
    "Exceptions for the head of a lab or a Vagrant cluster, which otherwise acts on nothing outside the test. They have no effect on other heads.",
  ),
  ports: described(
    ports,
    "The ports that the head listens on. Firmware expects 67 (dhcp), 4011 (bootServer, the PXE boot server) and 69 (tftp).",
  ),
});
