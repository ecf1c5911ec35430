import type { Repository } from "./derived-definition.ts";

/** A file below /etc. */
export type EtcFile = [file: string, content: string | Buffer];

/** A repository whose `url` is valid inside the sandbox. `id` is unique among the images that are built on each other. */
export type PlacedRepository = Repository & { id: string };

/** edit.sh deletes the files that are named `provision-build-…`, because local repositories exist only during the build. */
function fileName({ id, url }: PlacedRepository): string {
  return `provision-${url.startsWith("file:") ? "build" : "image"}-${id}`;
}

/** Returns a repository's files for APT (sources.list(5)). Its key is trusted for no other repository. */
export function aptRepositoryFiles(repository: PlacedRepository): EtcFile[] {
  const { id, url, suite, components, key } = repository;
  const keyFile = `apt/keyrings/provision-${id}.${key?.armored === true ? "asc" : "gpg"}`;
  const lines = [
    "Types: deb",
    `URIs: ${url}`,
    `Suites: ${suite}`,
    ...(components.length === 0 ? [] : [`Components: ${components.join(" ")}`]),
    ...(key === undefined ? [] : [`Signed-By: /etc/${keyFile}`]),
  ];
  const sources: EtcFile = [`apt/sources.list.d/${fileName(repository)}.sources`, `${lines.join("\n")}\n`];
  return key === undefined ? [sources] : [sources, [keyFile, key.bytes]];
}

/** Returns a repository's files for dnf (dnf.conf(5)). dnf imports the key when it first installs a package from there. */
export function dnfRepositoryFiles(repository: PlacedRepository): EtcFile[] {
  const { id, url, key } = repository;
  const keyFile = `pki/rpm-gpg/provision-${id}.asc`;
  const lines = [
    `[provision-${id}]`,
    `name=provision-${id}`,
    `baseurl=${url}`,
    "enabled=1",
    "gpgcheck=1",
    ...(key === undefined ? [] : [`gpgkey=file:///etc/${keyFile}`]),
    // Fedora's default is to continue without a repository that does not respond.
    "skip_if_unavailable=0",
  ];
  const file: EtcFile = [`yum.repos.d/${fileName(repository)}.repo`, `${lines.join("\n")}\n`];
  return key === undefined ? [file] : [file, [keyFile, key.armored ? key.bytes : armored(key.bytes)]];
}

/** rpm imports only armored keys, and before version 4.19 only with the checksum (RFC 9580, section 6.1). */
function armored(key: Buffer): string {
  let crc = 0xb704ce;
  for (const byte of key) {
    crc ^= byte << 16;
    for (let bit = 0; bit < 8; bit += 1) crc = (crc << 1) ^ ((crc & 0x800000) === 0 ? 0 : 0x1864cfb);
  }
  return [
    "-----BEGIN PGP PUBLIC KEY BLOCK-----",
    "",
    ...(key.toString("base64").match(/.{1,64}/g) ?? []),
    `=${Buffer.of(crc >> 16, crc >> 8, crc).toString("base64")}`,
    "-----END PGP PUBLIC KEY BLOCK-----\n",
  ].join("\n");
}
