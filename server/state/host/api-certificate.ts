import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { createSecureContext } from "node:tls";
import type { ApiConfig } from "../config/config.ts";
import { AppError, messageOf } from "../../base/lib/errors.ts";

export type KeyPair = { cert: Buffer; key: Buffer };

/** Reads the API's TLS certificate and key. @throws AppError if they are unreadable, invalid or do not match */
export function readKeyPair({ certificate, key }: NonNullable<ApiConfig["tls"]>): KeyPair {
  try {
    const keyPair = { cert: readFileSync(certificate), key: readFileSync(key) };
    createSecureContext(keyPair);
    // OpenSSL accepts a key of another type than the certificate's, and then fails every handshake.
    if (!new X509Certificate(keyPair.cert).checkPrivateKey(createPrivateKey(keyPair.key)))
      throw new Error("the key does not belong to the certificate");
    return keyPair;
  } catch (error) {
    throw new AppError(
      "environment",
      `cannot use the certificate ${certificate} with the key ${key}: ${messageOf(error)}`,
      {
        hint: "set api.tls to a PEM certificate and its unencrypted private key",
        cause: error,
      },
    );
  }
}
