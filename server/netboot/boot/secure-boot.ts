import { X509Certificate } from "node:crypto";
import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { LRUCache } from "lru-cache";
import { loaderImage, type LoaderPlace, placesOfLoader, shim } from "../../state/model/arch.ts";
import type { BootProblem } from "../../state/model/explanation.ts";
import type { ImageVersion } from "../../state/model/image.ts";
import { orUndefined } from "../../../common/errors.ts";

/** A signature is at the end of a PE file, and takes a few KiB. */
const signatureBytes = 64 * 1024;

/** The number of remembered pairs of a shim and a kernel. */
const mostPairs = 1000;

/** Chooses the shim that trusts an image's kernel, and the GRUB beside it. It reads each pair of files only once. */
export class SignedLoaders {
  readonly #trusted = new LRUCache<string, boolean>({ max: mostPairs });

  /** Returns the places of shim or its GRUB, in search order. `directories[0]` is the administrator's, and always comes first. */
  placesOf(name: string, directories: readonly string[], image: ImageVersion): LoaderPlace[] {
    const shims = placesOfLoader(shim.x64, directories, image.root).map(pathOf);
    const places = placesOfLoader(name, directories, image.root);
    const isFirst = shims.map((path, at) => at === 0 || this.trusts(path, image.kernel));
    return [...places.filter((_, at) => isFirst[at]), ...places.filter((_, at) => !isFirst[at])];
  }

  /**
   * Returns the image to pass to `placesOf` for a one-time program, or undefined if no shim that the head can serve trusts the program.
   * The node's own image is preferred, because only its shim can also start the normal boot after a failure.
   */
  imageFor(
    program: string,
    directories: readonly string[],
    own: ImageVersion | undefined,
    all: readonly ImageVersion[],
  ): ImageVersion | undefined {
    const others = all
      .filter(({ architecture }) => architecture === "amd64")
      .map((image) => ({ ...image, kernel: program }));
    return [own ?? [], others].flat().find((image) => {
      const served = this.placesOf(shim.x64, directories, image).map(pathOf).find(existsSync);
      return served !== undefined && this.trusts(served, program);
    });
  }

  /** Returns false also if one of the files cannot be read. */
  trusts(shimPath: string, kernel: string): boolean {
    const times = orUndefined(() => [shimPath, kernel].map((path) => statSync(path).ctimeMs));
    if (times === undefined) return false;
    const key = JSON.stringify([shimPath, kernel, times]);
    const isTrusted = this.#trusted.get(key) ?? hasCertificateFor(shimPath, kernel);
    this.#trusted.set(key, isTrusted);
    return isTrusted;
  }
}

/**
 * Returns a problem if the shim that nodes of this image get has no certificate for the image's kernel. It is only a hint, because the
 * head cannot see whether a machine has Secure Boot on, or which keys its owner has enrolled.
 */
export function secureBootProblem(
  image: ImageVersion,
  loaderPlaces: readonly string[],
): BootProblem | undefined {
  if (image.architecture !== "amd64") return undefined;
  const loaders = new SignedLoaders();
  const served = loaders.placesOf(shim.x64, loaderPlaces, image).map(pathOf).find(existsSync);
  const signers = signersOf(image.kernel);
  // Other checks report missing files.
  if (served === undefined || signers === undefined || loaders.trusts(served, image.kernel)) return undefined;
  const start = `with Secure Boot on, the loader shim cannot start image ${image.name}`;
  const common = { stops: "kernel", severity: "notice" } as const;
  if (signers[0] === undefined) {
    const hint = "install a signed kernel in the image, or disable Secure Boot in the firmware";
    return { ...common, message: `${start}: its kernel is not signed`, hint };
  }
  const issuer = /^CN=([ -~]*)$/m.exec(signers[0].issuer)?.[1] ?? "another authority";
  return {
    ...common,
    message: `${start} unless the machine has its key: ${served} has no certificate of "${issuer}", which signed the kernel`,
    hint: remedy(served === join(loaderPlaces[0] ?? "", shim.x64) ? served : undefined, issuer),
  };
}

function remedy(administratorsShim: string | undefined, issuer: string): string {
  if (administratorsShim !== undefined)
    return `remove ${administratorsShim} and the GRUB beside it, so that the head chooses a shim for each image`;
  return issuer.startsWith("Debian")
    ? `provision build-image ${loaderImage.name} --architecture amd64    (a new build contains Debian's shim and GRUB)`
    : "add the distribution's shim and GRUB to the image: shim-signed and grub-efi-amd64-signed on Ubuntu, shim-x64 and grub2-efi-x64 on Enterprise Linux";
}

function pathOf({ directory, file }: LoaderPlace): string {
  return join(directory, file);
}

function hasCertificateFor(shimPath: string, kernel: string): boolean {
  const trusted = certificatesIn(orUndefined(() => readFileSync(shimPath)) ?? Buffer.alloc(0));
  const isTrusted = (signer: X509Certificate): boolean =>
    trusted.some((each) => each.raw.equals(signer.raw) || signer.verify(each.publicKey));
  return signersOf(kernel)?.some(isTrusted) === true;
}

function signersOf(kernel: string): X509Certificate[] | undefined {
  const bytes = orUndefined(() => readFileSync(kernel));
  return bytes && certificatesIn(bytes.subarray(-signatureBytes));
}

/** Finds certificates by their first bytes: in DER, a SEQUENCE with a length of two bytes that starts with another one. */
function certificatesIn(bytes: Buffer): X509Certificate[] {
  const sequence = Buffer.from([0x30, 0x82]);
  const found: X509Certificate[] = [];
  for (let at = bytes.indexOf(sequence); at !== -1; at = bytes.indexOf(sequence, at + 1)) {
    if (!bytes.subarray(at + 4, at + 6).equals(sequence)) continue;
    try {
      const certificate = new X509Certificate(bytes.subarray(at, at + 4 + bytes.readUInt16BE(at + 2)));
      // This getter throws for a damaged key.
      if (certificate.publicKey.type === "public") found.push(certificate);
    } catch {
      // Other structures start with the same bytes.
    }
  }
  return found;
}
