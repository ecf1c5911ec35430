import { writeFileSync } from "node:fs";
import path from "node:path";
import { openBuildLog } from "../build-log.ts";
import { removeTreeSync } from "../../../../common/remove-tree.ts";
import { AppError } from "../../../base/lib/errors.ts";
import type { BuildOptions } from "../build.ts";
import { keepAddedFiles } from "./added-files.ts";
import { sharedDefinition, writeDeriveInputs } from "./derive-inputs.ts";
import type { DerivedDefinition } from "./derived-definition.ts";
import { dkmsFailure, removeDkmsLogs } from "./dkms-failure.ts";
import { derivedFailureHint, lastWords } from "../failure.ts";
import { pathsText, Tree } from "../foreign-tree.ts";
import { kernelsOf } from "../initrd/kernel.ts";
import { proxyVariables, runInside, sharedPlace } from "../inside.ts";
import { versionFiles } from "../manifest.ts";
import { mirrorFailure } from "../mirrors/mirror-failure.ts";
import { shareMirrors, withoutPasswords } from "../mirrors/mirror-files.ts";
import { packageManagerOf } from "../packages.ts";
import { createEditProgressReader } from "../progress.ts";
import { createImageCatalog } from "../versions.ts";

/** One run of images/edit.sh, which describes the modes. */
export type Edit = {
  mode: "derive" | "install" | "customize";
  name: string;
  definition: DerivedDefinition;
  /** The image that a hint advises to rebuild if its kernel is too old. */
  baseName: string;
  /** If true, the installed packages are upgraded first. */
  upgrades?: boolean;
};

/** Number of output lines that are kept for the error message. */
const rememberedLines = 200;

/** Runs images/edit.sh inside the workspace's tree, and writes its output to the image's build log. */
export async function editTree(
  workspace: string,
  { mode, name, definition, baseName, upgrades = false }: Edit,
  options: Pick<
    BuildOptions,
    "store" | "environment" | "signal" | "onProgress" | "log" | "mirrors" | "onNote"
  >,
): Promise<void> {
  const { store, environment, signal, onProgress, log } = options;
  const root = path.join(workspace, versionFiles.root);
  const shared = path.join(workspace, ".shared");
  const addedFiles = await keepAddedFiles(path.join(store, name), definition.addedFiles);
  const currentRoot = createImageCatalog(store).find(name)?.root;
  const kept = writeDeriveInputs(
    shared,
    name,
    { ...definition, addedFiles },
    packageManagerOf(root),
    currentRoot,
  );
  if (mode !== "install" && kept.length > 0)
    options.onNote?.(`only root can read these private files of the definition: ${pathsText(kept)}`);
  if (upgrades) writeFileSync(path.join(shared, "upgrade"), "");
  const mirrors = shareMirrors(root, shared, options.mirrors);
  const logDirectory = path.join(store, name);
  removeDkmsLogs(logDirectory);
  const logFile = path.join(logDirectory, "build.log");
  const output = openBuildLog(logFile, mode === "customize" ? "a" : "w");
  const startedAtMs = Date.now();
  const child = runInside(
    {
      root,
      shared,
      command: ["/bin/sh", `${sharedPlace}/edit.sh`, mode],
      mirrors: mirrors.directories,
      network: true,
      terminal: false,
      path: environment["PATH"],
      environment: {
        ...proxyVariables(environment),
        HOME: "/root",
        KERNEL_VERSION: kernelsOf(new Tree(root))[0]?.version ?? "",
        PROVISION_DEFINITION: sharedDefinition,
      },
    },
    {
      all: true,
      buffer: false,
      stdin: "ignore",
      detached: true,
      cancelSignal: signal,
      killSignal: "SIGKILL",
    },
  );
  const readProgress = createEditProgressReader();
  const lines: string[] = [];
  const warned = new Set<string>();
  for await (const printed of child.iterable({ from: "all" })) {
    const line = withoutPasswords(printed, mirrors.used);
    output.write(`${line}\n`);
    const progress = readProgress(line);
    if (progress !== undefined) onProgress(progress);
    // The build-initrd script in images of earlier releases prints these warnings.
    if (/^W: (?:NIC driver|the DKMS module) /.test(line)) log.warn({}, line.slice("W: ".length));
    if (/^W: the (?:upgrade|image does not keep) /.test(line)) log.warn({}, line.slice("W: ".length));
    if (line.startsWith("W: the mirror ") && !warned.has(line)) {
      warned.add(line);
      log.warn({}, line.slice("W: ".length));
    }
    // dnf 4 reports success even if a package's script has failed.
    if (/^Error in \S+ scriptlet in rpm package /.test(line)) log.warn({}, `${line}; see ${logFile}`);
    if (!line.startsWith("==> ") && lines.push(line) > rememberedLines) lines.shift();
  }
  const result = await child;
  await new Promise((resolve) => output.end(resolve));
  signal.throwIfAborted();
  removeTreeSync(shared);
  if (!result.failed) return;
  const last = lastWords(lines);
  const mirror = mirrorFailure(last, mirrors.used);
  const hint = mirror?.hint ?? derivedFailureHint(last, baseName);
  const summary = `failed to build ${name}:${mirror === undefined ? "" : ` ${mirror.cause}`}`;
  throw (
    dkmsFailure(root, logDirectory, startedAtMs) ??
    new AppError("environment", [summary, ...last.map((line) => `  ${line}`)].join("\n"), {
      hint: `${hint === undefined ? "" : `${hint}; `}see the full output in ${logFile}`,
    })
  );
}
