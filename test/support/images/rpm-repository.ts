import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { writeFiles } from "./apt-repository.ts";

export type TestRpm = {
  name: string;
  /** Default: 1.0. The release is always 1.el9. */
  version?: string;
  /** More lines of the spec file's preamble, such as `Requires: other`. */
  tags?: readonly string[];
  /** The scriptlet that runs after the installation. */
  post?: string;
  /** Paths that the package owns besides its files. */
  directories?: readonly string[];
  files: Readonly<Record<string, string>>;
};

/** An OpenPGP key that signs packages. */
export type RpmSigner = {
  publicKey: (format: "armored" | "binary") => Promise<Uint8Array>;
  sign: (file: string) => Promise<void>;
  remove: () => Promise<void>;
};

export async function createRpmSigner(): Promise<RpmSigner> {
  const home = mkdtempSync(join(tmpdir(), "provision-gpg-"));
  const gpg = (...words: string[]) =>
    execa("gpg", ["--homedir", home, "--batch", ...words], { encoding: "buffer", stripFinalNewline: false });
  await gpg(
    "--passphrase",
    "",
    "--quick-generate-key",
    "Test <test@example.org>",
    "rsa2048",
    "sign",
    "never",
  );
  const macros = [`_gpg_path ${home}`, "_gpg_name test@example.org", "__gpg /usr/bin/gpg"];
  return {
    publicKey: async (format) => (await gpg(...(format === "armored" ? ["--armor"] : []), "--export")).stdout,
    sign: async (file) => {
      await execa("rpmsign", [...macros.flatMap((macro) => ["--define", macro]), "--addsign", file]);
    },
    remove: async () => {
      await execa("gpgconf", ["--homedir", home, "--kill", "gpg-agent"]);
      rmSync(home, { recursive: true, force: true });
    },
  };
}

/** Builds `NAME-VERSION.rpm` in a directory and returns its path. */
export async function buildRpm(directory: string, rpm: TestRpm): Promise<string> {
  const { name, version = "1.0", tags = [], post, directories = [], files } = rpm;
  const top = mkdtempSync(join(tmpdir(), "provision-rpm-"));
  const spec = [
    `Name: ${name}`,
    `Version: ${version}`,
    "Release: 1.el9",
    "Summary: Test package",
    "License: MIT",
    "BuildArch: noarch",
    "AutoReqProv: no",
    ...tags,
    "%description",
    "%install",
    `mkdir -p %{buildroot} && cp -a ${top}/files/. %{buildroot}`,
    ...(post === undefined ? [] : ["%post", post]),
    "%files",
    ...directories.map((each) => `%dir /${each}`),
    ...Object.keys(files).map((file) => `/${file}`),
  ];
  const macros = [
    `_topdir ${top}`,
    `_dbpath ${top}/database`,
    `_rpmdir ${directory}`,
    "_rpmfilename %%{NAME}-%%{VERSION}.rpm",
    "__os_install_post %{nil}",
  ];
  try {
    mkdirSync(join(top, "files"));
    mkdirSync(directory, { recursive: true });
    writeFiles(join(top, "files"), files);
    writeFiles(top, { "test.spec": `${spec.join("\n")}\n` });
    await execa("rpmbuild", [
      ...macros.flatMap((macro) => ["--define", macro]),
      "-bb",
      join(top, "test.spec"),
    ]);
    return join(directory, `${name}-${version}.rpm`);
  } finally {
    rmSync(top, { recursive: true });
  }
}

/** Creates a dnf repository. Without a signer, its packages are unsigned. */
export async function rpmRepository(
  directory: string,
  packages: readonly TestRpm[],
  signer?: RpmSigner,
): Promise<void> {
  for (const rpm of packages) {
    const file = await buildRpm(directory, rpm);
    await signer?.sign(file);
  }
  await execa("createrepo_c", [directory]);
}
