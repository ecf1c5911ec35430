import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { replaceFile } from "../../os/files.ts";

/** The fingerprints of BMCs' self-signed certificates, each remembered at the first connection. One file per BMC. */
export class KnownCertificates {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  get(endpoint: string): string | undefined {
    const file = this.#fileOf(endpoint);
    return existsSync(file) ? readFileSync(file, "utf8").trim() : undefined;
  }

  set(endpoint: string, fingerprint: string): void {
    const file = this.#fileOf(endpoint);
    mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
    replaceFile(file, `${fingerprint}\n`);
  }

  #fileOf(endpoint: string): string {
    return join(this.#directory, `${endpoint.toLowerCase()}.sha256`);
  }
}
