import type { Command } from "commander";
import { formatBytes } from "../../../../../common/sizes.ts";
import { act, collectList, type CommandText, define } from "../../../../cli/define.ts";
import type { CliContext } from "../../../../cli/run.ts";
import { addMirrorFlag } from "../../../../cli/commands/images/mirror-flag.ts";
import type { BoxFlags, BoxResult } from "./box-build.ts";

const text: CommandText = {
  summary: "build the head's box and add it to Vagrant",
  description: `Builds the box provision-head: Debian 13 with Provision and a node image, so that \`vagrant up\` needs no download. Under sudo, the box is added for the user who ran sudo. Older versions of the box are removed unless a machine uses them; existing machines are not changed.

In a checkout, the package is built from the sources. If Provision was installed from its Debian package, that package is repacked. Images are copied from the image store; one that is missing there is built first. With a site, the box also gets every image that the site names, and those whose definition in images.d has changed are built again.

The first build needs root, a Debian mirror and about 6 GB of free space, and takes a few minutes. Later builds reuse the Debian packages from /var/cache/provision/disks.`,
  examples: [
    ["sudo provision vagrant box", "build the box with the image debian-13 and add it"],
    [
      "sudo provision vagrant box site --output site.box",
      "write a box with the images of a site, for a colleague",
    ],
    ["sudo provision vagrant box --image debian-13,busybox", "include two images"],
    [
      "sudo provision vagrant box --package provision_0.10.0_amd64.deb --output head.box",
      "write a box with this package to a file, for use on another machine",
    ],
  ],
  exitStatus: [
    "0  success",
    "1  the build failed; the existing box is unchanged",
    "2  usage error or invalid value",
  ],
};

export function addVagrantBox(vagrant: Command, context: CliContext): void {
  const command = define(vagrant, "box", text)
    .argument("[site]", "directory with cluster.yaml, or a cluster file, whose images to include")
    .option("--package <file>", "Debian package of Provision to install (default: this copy of Provision)")
    .option(
      "--image <images>",
      "node images to include, comma-separated or repeated (default: debian-13)",
      collectList,
    )
    .option("--image-store <directory>", "image store (default: imageStore in the configuration)")
    .option("--output <file>", "write the box to a file instead of adding it to Vagrant")
    .option("--refresh", "download the latest Debian packages instead of using the cache");
  addMirrorFlag(command);
  act<BoxFlags>(command, text, "changes", context, async (run, site: string | undefined) => {
    const { makeBox } = await import("./box-build.ts");
    const result = await makeBox(run, site);
    run.print(result, () => describe(result));
  });
}

function describe({ name, version, images, bytes, file, user }: BoxResult): string {
  const box = `the box ${name} with ${images.join(", ")}`;
  if (bytes === undefined) return `would build ${box}`;
  const built = `built ${box} (${formatBytes(bytes)})`;
  if (file !== undefined) return `${built}\nAdd it with: vagrant box add --force --name ${name} ${file}`;
  return `${built} and added it as version ${version}${user === undefined ? "" : ` for ${user}`}`;
}
