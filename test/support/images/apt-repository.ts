import { createHash } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { execa } from "execa";
import { hostArchitecture } from "../../../server/state/model/image-architecture.ts";

export type TestPackage = {
  name: string;
  version?: string;
  depends?: string;
  files: Readonly<Record<string, string | Uint8Array>>;
};

/** Writes files below a directory. Those that start with `#!` are executable. */
export function writeFiles(directory: string, files: Readonly<Record<string, string | Uint8Array>>): void {
  for (const [name, content] of Object.entries(files)) {
    const isScript = typeof content === "string" && content.startsWith("#!");
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), content, { mode: isScript ? 0o755 : 0o644 });
  }
}

/** Builds `NAME.deb` in a directory and returns its control fields. */
export async function buildPackage(
  directory: string,
  { name, version = "1.0", depends, files }: TestPackage,
  compression = "xz",
): Promise<string> {
  const tree = mkdtempSync(join(tmpdir(), "provision-package-"));
  const control = `Package: ${name}\nVersion: ${version}\nArchitecture: all\nMaintainer: Test <test@example.org>\n${depends === undefined ? "" : `Depends: ${depends}\n`}Description: test package\n`;
  try {
    writeFiles(join(tree, "root"), { ...files, "DEBIAN/control": control });
    mkdirSync(directory, { recursive: true });
    await execa("dpkg-deb", [
      "--root-owner-group",
      `-Z${compression}`,
      "--build",
      join(tree, "root"),
      join(directory, `${name}.deb`),
    ]);
    return control;
  } finally {
    rmSync(tree, { recursive: true });
  }
}

/**
 * Creates an APT repository with one package, signed by a new key. It is flat unless `suite` is given. Returns the public key.
 * The Release file also lists the indexes `missing`, each with one empty line as its content.
 */
export async function signedRepository(
  directory: string,
  content: TestPackage,
  format: "armored" | "binary",
  suite?: string,
  missing: readonly string[] = [],
): Promise<Uint8Array> {
  const control = await buildPackage(directory, content);
  const sha256 = (bytes: Uint8Array | string): string => createHash("sha256").update(bytes).digest("hex");
  const file = readFileSync(join(directory, `${content.name}.deb`));
  const index = `${control}Filename: ./${content.name}.deb\nSize: ${file.length}\nSHA256: ${sha256(file)}\n`;
  const top = suite === undefined ? directory : join(directory, "dists", suite);
  const list = suite === undefined ? "Packages" : `main/binary-${hostArchitecture}/Packages`;
  const names = suite === undefined ? "" : `Codename: ${suite}\nComponents: main\n`;
  const others = missing.map((name) => ` ${sha256("\n")} 1 ${name}\n`).join("");
  writeFiles(top, {
    [list]: index,
    Release: `${names}Date: ${new Date().toUTCString()}\nSHA256:\n ${sha256(index)} ${index.length} ${list}\n${others}`,
  });
  const home = mkdtempSync(join(tmpdir(), "provision-gpg-"));
  const gpg = (...words: string[]) =>
    execa("gpg", ["--homedir", home, "--batch", ...words], { encoding: "buffer", stripFinalNewline: false });
  try {
    await gpg(
      "--passphrase",
      "",
      "--quick-generate-key",
      "Test <test@example.org>",
      "ed25519",
      "sign",
      "never",
    );
    await gpg("--output", join(top, "InRelease"), "--clearsign", join(top, "Release"));
    return (await gpg(...(format === "armored" ? ["--armor"] : []), "--export")).stdout;
  } finally {
    await execa("gpgconf", ["--homedir", home, "--kill", "gpg-agent"]);
    rmSync(home, { recursive: true, force: true });
  }
}
