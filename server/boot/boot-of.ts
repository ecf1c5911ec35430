import { AppError } from "../lib/errors.ts";
import type { Rope } from "../lib/rope.ts";
import type { Subject } from "../model/boot-event.ts";
import { type BootIdentity, nodeOfIdentity, subjectOf } from "../model/boot-identity.ts";
import type { Directory } from "../model/directory.ts";
import type { ImageCatalog, ImageVersion } from "../model/image.ts";
import type { ClusterNode } from "../model/node.ts";
import type { Credentials } from "./credentials.ts";

export type BootOfDeps = { directory: Directory; credentials: Credentials };

/**
 * Returns a machine's node and validates its boot ID.
 * @throws AppError "not-found" for an unknown machine or the ID of an earlier boot
 */
export function bootOf(
  { directory, credentials }: BootOfDeps,
  machine: BootIdentity,
  nonce: string,
): { subject: Subject; node: ClusterNode } {
  const { subject, node } = nodeOf({ directory }, machine);
  if (credentials.stateOfBoot(node, nonce) === "unknown") {
    throw new AppError(
      "not-found",
      "this boot ID is unknown or was superseded by a newer boot; fetch the boot script again",
    );
  }
  return { subject, node };
}

/** Returns a machine's node. @throws AppError "not-found" for an unknown machine */
export function nodeOf(
  { directory }: Pick<BootOfDeps, "directory">,
  machine: BootIdentity,
): { subject: Subject; node: ClusterNode } {
  const node = nodeOfIdentity(machine, directory);
  if (node === undefined)
    throw new AppError("not-found", `${machine.mac} is not in the inventory; add it with provision add-node`);
  return { subject: subjectOf(machine.mac, node), node };
}

/**
 * Returns the image version (`name@version`) that the boot script names. Kernel, initrd and root must all come from
 * that version.
 * @throws AppError "not-found" if it has since been removed from the store
 */
export function imageOf(catalog: Pick<ImageCatalog, "find">, reference: string): ImageVersion {
  const image = catalog.find(reference);
  if (image !== undefined) return image;
  throw new AppError(
    "not-found",
    `image ${reference} was removed from the image store during this boot; the next boot script will use another version`,
  );
}

/** Returns the node's overlay for this boot. @throws AppError "forbidden" if the boot token has been used */
export async function overlayOf(
  deps: BootOfDeps & { overlay: (node: ClusterNode, token: string) => Promise<Rope> },
  node: ClusterNode,
  nonce: string,
): Promise<Rope> {
  if (deps.credentials.stateOfBoot(node, nonce) === "spent") {
    throw new AppError(
      "forbidden",
      "the node's overlay cannot be downloaded again because the one-time boot token has already been used; reboot the node",
    );
  }
  return await deps.overlay(node, deps.credentials.tokenOf(node, nonce));
}
