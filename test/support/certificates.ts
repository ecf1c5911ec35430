import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execaSync } from "execa";

/** Writes a self-signed certificate for the host `name`, its key, and a file with both. Returns their paths. */
export function writeCertificate(
  directory: string,
  name: string,
  newKey: readonly string[] = ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"],
): { certificate: string; key: string; both: string } {
  const [certificate = "", key = "", both = ""] = ["crt", "key", "pem"].map((end) =>
    join(directory, `${name}.${end}`),
  );
  const subject = ["-subj", `/CN=${name}`, "-addext", `subjectAltName=DNS:${name}`];
  execaSync("openssl", [
    "req",
    "-x509",
    "-nodes",
    "-newkey",
    ...newKey,
    ...subject,
    "-keyout",
    key,
    "-out",
    certificate,
  ]);
  writeFileSync(both, readFileSync(certificate, "utf8") + readFileSync(key, "utf8"));
  return { certificate, key, both };
}
