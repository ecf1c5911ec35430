import { renameSync } from "node:fs";
import path from "node:path";
import type { ImageArchitecture } from "../../../state/model/image-architecture.ts";
import { earlierRuntimePlace, runtimePlace } from "../../../state/model/image-system.ts";
import type { Tree } from "../foreign-tree.ts";
import { fileDigest } from "../inputs.ts";
import type { Manifest } from "../manifest.ts";
import { inspectNodeBinary } from "../node-binary.ts";
import { lentNodePlace, writeStarter } from "./lend.ts";

// Keeps the agent's Node.js apart from any that the site installs.

type Runtime = Manifest["node"];

/** The Node.js that this release would give an image. */
type Offer = { nodeBinary: string; architecture: ImageArchitecture };

/** A link would let `cp node /usr/local/bin` overwrite the runtime. The second test prevents a loop. */
const nodeCommand = `#!/bin/sh
# Provision added this command. It starts the distribution's Node.js, or else the agent's. You can replace it with your own.
[ -x /usr/bin/node ] && [ ! /usr/bin/node -ef ${earlierRuntimePlace} ] && exec /usr/bin/node "$@"
exec ${runtimePlace} "$@"
`;

/** These files start the runtime. */
const starters = [
  "/etc/systemd/system/provision-agent.service",
  "/etc/systemd/system/provision-storage.service",
  "/usr/lib/provision/run-agent",
];

/**
 * Moves the runtime out of /usr/local/bin, where earlier releases and every customize.sh put it, and returns the tree's runtime.
 * `recorded` tells it from a Node.js of the site, which stays.
 */
export async function separateRuntime(tree: Tree, recorded: Runtime, offer: Offer): Promise<Runtime> {
  if (tree.has(runtimePlace)) return recorded;
  let runtime = recorded;
  const file = await formerRuntime(tree, recorded);
  if (file !== undefined)
    renameSync(file, path.join(tree.makeDirectory(path.dirname(runtimePlace)), path.basename(runtimePlace)));
  else if (tree.has(lentNodePlace)) writeStarter(tree, "node", runtimePlace);
  else {
    tree.copy(offer.nodeBinary, runtimePlace, 0o755);
    runtime = await inspectNodeBinary(offer.nodeBinary, offer.architecture);
  }
  await addNodeCommand(tree, recorded);
  for (const place of starters)
    tree.edit(place, (text) => text.replaceAll(earlierRuntimePlace, runtimePlace));
  return runtime;
}

/** Keeps /usr/local/bin/node working for the site's scripts, unless the tree has its own. */
export async function addNodeCommand(tree: Tree, runtime: Runtime): Promise<void> {
  if (tree.linkTarget(earlierRuntimePlace) !== undefined) return;
  if (!tree.has(earlierRuntimePlace) || (await formerRuntime(tree, runtime)) !== undefined)
    tree.write(earlierRuntimePlace, nodeCommand, 0o755);
}

/** Returns the path on the head of /usr/local/bin/node, if that is `runtime` or the script that starts a lent one. */
async function formerRuntime(tree: Tree, { sha256 }: Runtime): Promise<string | undefined> {
  const file = tree.file(earlierRuntimePlace);
  if (file === undefined || tree.linkTarget(earlierRuntimePlace) !== undefined) return undefined;
  const isStarter = tree.readStart(earlierRuntimePlace, 1024).includes(lentNodePlace);
  return isStarter || (await fileDigest(file)) === sha256 ? file : undefined;
}

/** Replaces the runtime, which no package manager does, and returns the tree's runtime. A program that the site has put there stays. */
export async function replaceRuntime(tree: Tree, recorded: Runtime, offer: Offer): Promise<Runtime> {
  const offered = await inspectNodeBinary(offer.nodeBinary, offer.architecture);
  if (offered.sha256 === recorded.sha256) return recorded;
  for (const place of [runtimePlace, lentNodePlace]) {
    const file = tree.file(place);
    if (file === undefined || (await fileDigest(file)) !== recorded.sha256) continue;
    tree.copy(offer.nodeBinary, place, 0o755);
    return offered;
  }
  // The recorded version does not describe the site's own program.
  return { sha256: recorded.sha256 };
}
