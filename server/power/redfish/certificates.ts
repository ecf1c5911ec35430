import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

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
    writeFileSync(`${file}.new`, `${fingerprint}\n`, { flush: true });
    renameSync(`${file}.new`, file);
  }

  #fileOf(endpoint: string): string {
    return join(this.#directory, `${endpoint.toLowerCase()}.sha256`);
  }
}
