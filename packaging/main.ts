import { mkdirSync, mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { Command, InvalidArgumentError, Option } from "commander";
import { execa } from "execa";
import { removeTreeSync } from "../common/remove-tree.ts";
import { AppError } from "../server/base/lib/errors.ts";
import { requireProgram } from "../server/base/os/processes.ts";
import { describeError } from "../server/cli/output/errors.ts";
import { installationRoot, provisionVersion } from "../server/paths.ts";
import { buildDebianPackage, buildNodeImageDeb } from "./debian-package.ts";
import { type Release, writeDebianTree } from "./debian-tree.ts";
import { writeNodeImageTree } from "./node-image-tree.ts";
import { buildOciImage, type Trees } from "./oci-image.ts";
import { buildNodeImageRpm, buildRpm } from "./rpm-package.ts";

/** The formats, each with the program that builds it and the Debian package of that program. */
const formats = {
  deb: ["dpkg-deb", "dpkg"],
  rpm: ["rpmbuild", "rpm"],
  oci: ["mmdebstrap", "mmdebstrap"],
} as const;

type Format = keyof typeof formats;

type Options = {
  format: readonly Format[];
  version: string;
  out: string;
  fast?: boolean;
  nodeImage?: string;
};

const options = new Command("npm run package --")
  .description(
    "Builds packages for this machine's architecture and prints their paths. Needs scripts/setup; oci also needs root and a Debian mirror.\n" +
      "DEBFULLNAME and DEBEMAIL set the maintainer, and SOURCE_DATE_EPOCH the date (default: that of the last commit).",
  )
  .option("--format <formats>", "deb, rpm and oci, separated by commas", formatsOf, ["deb"])
  .option("--version <version>", "version of the package", versionOf, provisionVersion)
  .option("--out <directory>", "where to write the package", join(installationRoot, "dist"))
  .addOption(
    new Option(
      "--node-image [store]",
      "also build provision-node-image, from debian-13 in an image store; needs root",
    ).preset("/var/lib/provision/images"),
  )
  .option("--fast", "compress less; for tests")
  .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2))
  .parse()
  .opts<Options>();

function formatsOf(text: string): Format[] {
  const names = [...new Set(text.split(","))];
  if (names.every((name): name is Format => Object.hasOwn(formats, name))) return names;
  throw new InvalidArgumentError("Expected deb, rpm or oci, or several of them, such as deb,rpm.");
}

function versionOf(text: string): string {
  if (/^\d[\w.+~]*$/.test(text) && !text.includes("_")) return text;
  throw new InvalidArgumentError(
    "Expected a digit followed by letters, digits, dots, + and ~, such as 0.2.0~rc1.",
  );
}

async function releaseDate(): Promise<Date> {
  const lastCommit = await execa("git", ["log", "-1", "--format=%ct"], {
    cwd: installationRoot,
    reject: false,
  });
  const seconds = Number(process.env["SOURCE_DATE_EPOCH"] ?? lastCommit.stdout);
  return seconds > 0 ? new Date(seconds * 1000) : new Date();
}

/** Every format wraps the same files. */
async function writeTrees(directory: string, release: Release): Promise<Trees> {
  const [provision, nodeImage] = [join(directory, "provision"), join(directory, "node-image")];
  for (const tree of [provision, nodeImage]) mkdirSync(tree);
  const store = options.nodeImage;
  if (store !== undefined) await writeNodeImageTree(nodeImage, { store });
  await writeDebianTree(provision, release);
  // The modes must not depend on the umask of the checkout.
  await execa("chmod", ["-R", "u=rwX,go=rX,a-s", provision, nodeImage]);
  return store === undefined ? { provision } : { provision, nodeImage };
}

async function* build(format: Format, trees: Trees, release: Release): AsyncGenerator<string> {
  const [out, fast] = [resolve(options.out), options.fast === true];
  if (format === "oci") {
    yield await buildOciImage(trees, release, out, fast);
    return;
  }
  if (trees.nodeImage !== undefined)
    yield await (format === "deb" ? buildNodeImageDeb : buildNodeImageRpm)(trees.nodeImage, release, out);
  yield await (format === "deb" ? buildDebianPackage : buildRpm)(trees.provision, release, out, fast);
}

process.umask(0o022);
// The project has no mailbox, and dpkg requires an address.
const maintainer = `${process.env["DEBFULLNAME"] ?? "The Provision authors"} <${process.env["DEBEMAIL"] ?? "provision@example.org"}>`;
const work = mkdtempSync(join(tmpdir(), "provision-package-"));
try {
  for (const [program, debianPackage] of [
    ["readelf", "binutils"] as const,
    ...options.format.map((each) => formats[each]),
  ])
    requireProgram(program, debianPackage, process.env["PATH"] ?? "");
  if (options.format.includes("oci") && process.getuid?.() !== 0)
    throw new AppError("forbidden", "building the OCI image requires root");
  const release = { version: options.version, maintainer, date: await releaseDate() };
  process.stderr.write(`package: building version ${release.version}\n`);
  const trees = await writeTrees(work, release);
  for (const format of options.format)
    for await (const file of build(format, trees, release)) process.stdout.write(`${file}\n`);
} catch (error) {
  process.stderr.write(`${describeError(error)}\n`);
  process.exitCode = 1;
} finally {
  removeTreeSync(work);
}
