import type { ImageVersion } from "../../state/model/image.ts";
import type { RootPlace } from "./boot-plan.ts";

export type RootSources = {
  /** Returns the value of `root=` for a root on NFS, such as `nfs4:10.0.1.1:/var/lib/…/rootfs:ro,vers=4.1`. */
  onNfs: (form: RootForm) => string;
  /** Returns the URL of the root file. */
  url: () => string;
};

export type RootForm = "file" | "directory";

type Verified = Pick<ImageVersion, "verity">;

/** Returns whether a node reads the image's root file or its directory. Versions without `verity` cannot open the file from NFS. */
export function rootFormOf({ verity }: Verified, root: RootPlace): RootForm {
  return root === "nfs-directory" || (root !== "ram" && verity === undefined) ? "directory" : "file";
}

/** Returns the kernel arguments that tell the initrd where the root is and how to verify it. */
export function rootArguments(image: Verified, root: RootPlace, { onNfs, url }: RootSources): string[] {
  const form = rootFormOf(image, root);
  const source = `root=${root === "ram" ? `ram:${url()}` : onNfs(form)}`;
  const { verity } = image;
  return form === "file" && verity !== undefined
    ? [source, `provision.verity=${verity.rootHash}:${verity.dataBytes}`]
    : [source];
}
