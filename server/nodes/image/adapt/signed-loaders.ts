import { loaderImage, shim } from "../../../state/model/arch.ts";
import { distributionOf } from "../distribution.ts";
import type { Tree } from "../foreign-tree.ts";

/** Ubuntu's plain name for shim is a link that only its package scripts create. */
const ubuntuShims = ["/usr/lib/shim/shimx64.efi.signed.latest", "/usr/lib/shim/shimx64.efi.signed"];
const ubuntuGrub = "/usr/lib/grub/x86_64-efi-signed/grubnetx64.efi.signed";

/** Enterprise Linux has both files in a directory with the name of the distribution. Its one GRUB also boots from the network. */
const efiDirectory = "/boot/efi/EFI";

/**
 * Copies a tree's own shim and GRUB to the directory from which the head serves them. A shim trusts only the kernels and the GRUB of its
 * distribution, and the head has Debian's.
 */
export function offerSignedLoaders(tree: Tree): void {
  const pairs = [
    ...ubuntuShims.map((each) => [each, ubuntuGrub]),
    ...tree
      .list(efiDirectory)
      .map((name) => [shim.x64, shim.x64Grub].map((file) => `${efiDirectory}/${name}/${file}`)),
  ];
  const usable = distributionOf(tree).family === "debian" ? [] : pairs;
  const pair = usable.find((places) => places.every((place) => tree.file(place) !== undefined));
  for (const [index, name] of [shim.x64, shim.x64Grub].entries()) {
    const place = `/${loaderImage.directory}/${name}`;
    const bytes = pair && tree.read(pair[index] ?? "");
    if (bytes === undefined) tree.remove(place);
    else tree.write(place, bytes);
  }
}
