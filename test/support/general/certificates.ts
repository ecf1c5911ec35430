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

/** Like `writeCertificate`, for a certificate that is valid between two days, counted from now. `issuer` names an earlier one. */
export function writeDatedCertificate(
  directory: string,
  name: string,
  days: readonly [from: number, until: number],
  issuer = name,
): ReturnType<typeof writeCertificate> {
  const files = writeCertificate(directory, name);
  const [from = "", until = ""] = days.map((day) =>
    new Date(Date.now() + day * 86_400_000).toISOString().replaceAll(/[-:T]|\.\d+/g, ""),
  );
  // Before OpenSSL 3.4, only `openssl ca` can set both dates.
  writeFileSync(join(directory, "index"), "");
  writeFileSync(
    join(directory, "ca.cnf"),
    "[ca]\ndatabase=index\nrand_serial=yes\npolicy=any\n[any]\ncommonName=supplied\n",
  );
  const run = execaSync({ cwd: directory });
  void run`openssl req -new -key ${files.key} -subj /CN=${name} -out request`;
  const signer = [
    "-keyfile",
    `${issuer}.key`,
    ...(issuer === name ? ["-selfsign"] : ["-cert", `${issuer}.crt`]),
  ];
  void run`openssl ca -batch -notext -config ca.cnf -name ca -md sha256 -outdir . ${signer} -startdate ${from} -enddate ${until} -in request -out ${files.certificate}`;
  writeFileSync(files.both, readFileSync(files.certificate, "utf8") + readFileSync(files.key, "utf8"));
  return files;
}
