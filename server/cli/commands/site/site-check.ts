import { realpathSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import type { Command } from "commander";
import { escapeControls } from "../../../../common/escape-controls.ts";
import { type Checkout, checkSite } from "../../../admin/site-check/check-site.ts";
import { AppError, formatError, limitErrors, type ValidationError } from "../../../base/lib/errors.ts";
import { clipped } from "../../../base/lib/limits.ts";
import type { Config } from "../../../state/config/config.ts";
import { loadConfig } from "../../../state/config/load.ts";
import { CheckoutAccess } from "../../../state/site-files/checkout-access.ts";
import { act, type CommandText, define } from "../../define.ts";
import { usageError } from "../../output/errors.ts";
import type { CliContext } from "../../run.ts";
import { isSiteDirectory, namesToStore, readSources } from "../../site-directory.ts";
import { readSiteEntries } from "../../site-entries.ts";
import { readClusterFile } from "../../text-file.ts";

const text: CommandText = {
  summary: "check a site's directory without a head, for example in CI",
  description: `Validates the cluster file, the files that it refers to, the templates, Slurm's files and the image definitions as provision plan does, and renders the templates for every node. It prints each error with its file and line, and then lists what it could not check.

It needs no head, root or images, and writes nothing. Secret files may be absent or encrypted.

The head's configuration is read only if --config names it. That file is then validated too, and addresses and mounts are checked against it.`,
  examples: [
    ["provision site check", "check the site in the current directory"],
    [
      "provision site check site --config site/provision.yaml",
      "also check it against a copy of the head's configuration",
    ],
  ],
  exitStatus: [
    "0  no error was found in the parts that could be checked",
    "1  the cluster file or the configuration cannot be read",
    "2  the site has errors, or usage error",
  ],
};

/** `file` is absent if the error concerns the site as a whole, and `line` if it concerns a whole file. */
type LocatedError = { file?: string; line?: number; message: string };

export function addSiteCheck(program: Command, context: CliContext): void {
  const command = define(program, "check", text).argument(
    "[directory]",
    "directory with cluster.yaml, or a cluster file in it (default: the current directory)",
  );
  act(command, text, "reads", context, async (run, argument = ".") => {
    if (run.options.remote !== undefined)
      throw usageError("--remote", "this command uses no head", "provision plan");
    if (argument === "-") throw usageError("", "expected a directory; standard input cannot hold a site");
    const file = isSiteDirectory(argument) ? join(argument, "cluster.yaml") : argument;
    const { config, errors: configErrors = [] } =
      run.options.config === undefined ? {} : readConfig(run.options.config);
    const { nodes, notChecked, ...found } = await checkSite(await readCheckout(file), config);
    const errors = [
      ...configErrors.map((error) => located(error, "")),
      ...limitErrors(found.errors).map((error) => located(error, dirname(file))),
    ];
    const warnings = [...(config?.warnings ?? []).map(formatError), ...found.warnings];
    const count = configErrors.length + found.errors.length;
    run.print({ valid: count === 0, nodes, errors, warnings, notChecked }, () =>
      [
        ...errors.map(errorLine),
        ...warnings.map((warning) => `warning: ${warning}`),
        "not checked:",
        ...notChecked.map(({ subject, reason }) => `  ${subject}: ${reason}`),
        count === 0 ? `no errors found for ${counted(nodes, "node")}` : `${counted(count, "error")} found`,
      ]
        .map((line) => clipped(escapeControls(line)))
        .join("\n"),
    );
    return count === 0 ? 0 : 2;
  });
}

async function readCheckout(file: string): Promise<Checkout> {
  const content = await readClusterFile(file);
  const directory = realpathSync(dirname(file));
  const {
    sources,
    errors,
    access = new CheckoutAccess(directory),
  } = await readSources(content, file, { shownAs: basename(file), isWholeSite: true });
  const warnings: string[] = [];
  const found = readSiteEntries(
    directory,
    namesToStore(sources, (warning) => warnings.push(warning)),
    access,
  );
  return {
    entries: found.entries,
    warnings: [...warnings, ...found.warnings],
    text: content,
    file: basename(file),
    sources,
    definitions: join(directory, "images.d"),
    errors: [...errors, ...found.errors],
  };
}

function readConfig(file: string): { config?: Config; errors?: readonly ValidationError[] } {
  try {
    return { config: loadConfig(file) };
  } catch (error) {
    if (error instanceof AppError && error.errors.length > 0) return { errors: error.errors };
    throw error;
  }
}

function located(error: ValidationError, directory: string): LocatedError {
  if (error.source === undefined) return { message: formatError(error) };
  // The cluster file's entry only names a file whose message has a line of its own, so the error belongs to that file.
  const [, file = "", line, message = ""] =
    /^([^\s:]*[./][^\s:]*[a-z]):(\d+):? (.*)$/s.exec(error.message) ??
    /^(.*?)(?::(\d+)(?::\d+)?:?|:|(?<=\.yaml)) (.*)$/s.exec(formatError(error)) ??
    [];
  return { file: join(directory, file), ...(line !== undefined && { line: Number(line) }), message };
}

/** Editors and CI systems recognize this form, which compilers use. */
function errorLine({ file, line, message }: LocatedError): string {
  return `${file ?? "site"}${line === undefined ? "" : `:${line}`}: error: ${message}`;
}

function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}
