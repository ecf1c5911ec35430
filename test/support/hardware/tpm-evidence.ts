import { readFileSync } from "node:fs";
import { join } from "node:path";

/** Returns what the initrd sent to the head with tpm2-tools 5.4 and a freshly reset swtpm 0.7. */
export function recordedEvidence(algorithm: "ecc" | "rsa"): Buffer {
  const file = join(import.meta.dirname, `../../unit/nodes/tpm/golden/swtpm-${algorithm}.hex`);
  return Buffer.from(readFileSync(file, "utf8").replaceAll("\n", ""), "hex");
}
