import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { placesOfLoader, shim } from "../../state/model/arch.ts";
import type { HeadFault } from "../../state/model/problem.ts";
import type { ImageVersion } from "../../state/model/image.ts";
import { orUndefined } from "../../../common/errors.ts";

/** A signature is at the end of a PE file, and takes a few KiB. */
const signatureBytes = 64 * 1024;

/**
 * Returns a problem if the shim that nodes of this image get has no certificate for the image's kernel. It is only a hint, because the
 * head cannot see whether a machine has Secure Boot on, or which keys its owner has enrolled.
 */
export function secureBootFault(image: ImageVersion, loaderPlaces: readonly string[]): HeadFault | undefined {
  if (image.architecture !== "amd64") return undefined;
  const [loader] = placesOfLoader(shim.x64, loaderPlaces, image.root).flatMap(({ directory, file }) => {
    const path = join(directory, file);
    const bytes = orUndefined(() => readFileSync(path));
    return bytes === undefined ? [] : [{ path, bytes }];
  });
  const kernel = orUndefined(() => readFileSync(image.kernel));
  // Other checks report missing files.
  if (loader === undefined || kernel === undefined) return undefined;
  const signers = certificatesIn(kernel.subarray(-signatureBytes));
  const trusted = certificatesIn(loader.bytes);
  const isTrusted = (signer: X509Certificate): boolean =>
    trusted.some((each) => each.raw.equals(signer.raw) || signer.verify(each.publicKey));
  if (signers.some(isTrusted)) return undefined;
  const start = `with Secure Boot on, the loader shim cannot start image ${image.name}`;
  const common = { stops: "kernel", severity: "notice" } as const;
  if (signers[0] === undefined) {
    const hint = "install a signed kernel in the image, or disable Secure Boot in the firmware";
    return { ...common, message: `${start}: its kernel is not signed`, hint };
  }
  const issuer = /^CN=([ -~]*)$/m.exec(signers[0].issuer)?.[1] ?? "another authority";
  return {
    ...common,
    message: `${start} unless the machine has its key: ${loader.path} has no certificate of "${issuer}", which signed the kernel`,
    hint: "add the distribution's shim and GRUB to the image: shim-signed and grub-efi-amd64-signed on Ubuntu, shim-x64 and grub2-efi-x64 on Enterprise Linux",
  };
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
