import { existsSync, mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { endpointOf, parseBmcAddress } from "../../../state/model/settings/bmc-address.ts";
import { replaceFile } from "../../../base/os/files.ts";

/** The fingerprints of BMCs' self-signed certificates, each remembered at the first connection. One file per BMC. */
export class KnownCertificates {
  readonly #directory: string;
  /** The files that existed at the first use, by canonical endpoint. */
  #earlier: ReadonlyMap<string, string> | undefined;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** `endpoint` is a canonical host and a port. */
  get(endpoint: string): string | undefined {
    const files = [this.#fileOf(endpoint), this.#earlierFiles().get(endpoint)];
    const file = files.find((each) => each !== undefined && existsSync(each));
    return file === undefined ? undefined : readFileSync(file, "utf8").trim();
  }

  set(endpoint: string, fingerprint: string): void {
    const file = this.#fileOf(endpoint);
    mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
    replaceFile(file, `${fingerprint}\n`);
  }

  /** Release 6fbfaa9 named each file after the address as it was typed. */
  #earlierFiles(): ReadonlyMap<string, string> {
    this.#earlier ??= new Map(
      (existsSync(this.#directory) ? readdirSync(this.#directory) : []).flatMap((name) => {
        const place = parseBmcAddress(name.replace(/\.sha256$/, ""));
        return place?.port === undefined
          ? []
          : [[endpointOf(place.host, place.port), join(this.#directory, name)] as const];
      }),
    );
    return this.#earlier;
  }

  #fileOf(endpoint: string): string {
    return join(this.#directory, `${endpoint}.sha256`);
  }
}
