import { join, resolve } from "node:path";
import { Command, InvalidArgumentError, Option } from "commander";
import { execa } from "execa";
import { describeError } from "../server/cli/output/problem.ts";
import { installationRoot, provisionVersion } from "../server/paths.ts";
import { buildDebianPackage, buildNodeImageDeb } from "./debian-package.ts";

type Options = { version: string; out: string; fast?: boolean; nodeImage?: string };

const options = new Command("npm run package --")
  .description(
    "Builds the Debian package for this machine's architecture and prints its path. Needs scripts/setup, but not root.\n" +
      "DEBFULLNAME and DEBEMAIL set the maintainer, and SOURCE_DATE_EPOCH the date (default: that of the last commit).",
  )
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

process.umask(0o022);
// The project has no mailbox, and dpkg requires an address.
const maintainer = `${process.env["DEBFULLNAME"] ?? "The Provision authors"} <${process.env["DEBEMAIL"] ?? "provision@example.org"}>`;
try {
  const release = { version: options.version, maintainer, date: await releaseDate() };
  process.stderr.write(`package: building version ${release.version}\n`);
  if (options.nodeImage !== undefined)
    process.stdout.write(`${await buildNodeImageDeb(release, resolve(options.out), options.nodeImage)}\n`);
  process.stdout.write(`${await buildDebianPackage(release, resolve(options.out), options.fast === true)}\n`);
} catch (error) {
  process.stderr.write(`${describeError(error)}\n`);
  process.exitCode = 1;
}
