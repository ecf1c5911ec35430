import { X509Certificate } from "node:crypto";

/** Parses all certificates in a PEM text. */
export function certificatesIn(pem: string): X509Certificate[] {
  const blocks = pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  return blocks.map((block) => new X509Certificate(block));
}

export function isSignedByAny(certificate: X509Certificate, issuers: readonly X509Certificate[]): boolean {
  return issuers.some(({ publicKey }) => certificate.verify(publicKey));
}
