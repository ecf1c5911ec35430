import { createHash } from "node:crypto";
import { chmodSync, createWriteStream, rmSync } from "node:fs";
import path from "node:path";
import { AppError } from "../lib/errors.ts";
import type { ImageVersion } from "../model/image.ts";
import { type BuildOptions, type BuildResult, buildVersion } from "./build.ts";
import { systemdInit } from "./definition.ts";
import { sharedDefinition, writeDeriveInputs } from "./derive-inputs.ts";
import type { DerivedDefinition } from "./derived-definition.ts";
import { derivedFailureHint, lastWords } from "./failure.ts";
import { changesOnly, finishVersion } from "./finish.ts";
import { resolveInside } from "./foreign-tree.ts";
import { describeFiles } from "./inputs.ts";
import { proxyVariables, runInside, sharedPlace } from "./inside.ts";
import { type Manifest, versionFiles } from "./manifest.ts";
import { createEditProgressReader } from "./progress.ts";
import { manifestOf } from "./versions.ts";
import { copyRoot } from "./workspace.ts";

/** An image version to build on top of `base`. */
export type Derivation = {
  name: string;
  base: ImageVersion;
  definition: DerivedDefinition;
  /** Recorded in the manifest. `definition` already includes them. */
  additions: Manifest["additions"];
};

type DeriveOptions = Omit<BuildOptions, "definitionDirectory" | "nodeBinary" | "architecture" | "isolated">;

/** Increases when the same inputs produce a different image than before. */
const builderVersion = 1;

/** Number of output lines that are kept for the error message. */
const rememberedLines = 200;

/** Builds a version from a copy of its base and tags it. If a version with identical inputs exists, tags that version instead. */
export async function deriveImage(derivation: Derivation, options: DeriveOptions): Promise<BuildResult> {
  const { name, base, definition, additions } = derivation;
  checkBase(derivation);
  const inputsDigest = derivationDigest(derivation);
  const onProgress = changesOnly(options.onProgress);
  return await buildVersion(name, inputsDigest, options, async (workspace) => {
    const manifest = manifestOf(base);
    if (manifest === undefined)
      throw new AppError("not-found", `the base image ${referenceOf(base)} has been removed`);
    // Until the build ends, the tree contains the keys that packages generate.
    chmodSync(workspace, 0o700);
    onProgress({ phase: `copying ${referenceOf(base)}`, percent: 0 });
    await copyRoot(base, path.join(workspace, versionFiles.root), options.signal);
    await applyDefinition(workspace, derivation, { ...options, onProgress });
    if (derivationDigest(derivation) !== inputsDigest) {
      throw new AppError("conflict", `${definition.directory} changed during the build`, {
        hint: "run the build again",
      });
    }
    const built = await finishVersion(
      workspace,
      {
        name,
        architecture: base.architecture,
        suite: manifest.suite,
        source: `from ${referenceOf(base)}`,
        ...(additions === undefined ? {} : { additions }),
        kernelArguments: [...base.kernelArguments, ...definition.kernelArguments],
        inputsDigest,
        node: manifest.node,
      },
      {
        ...options,
        onProgress,
        init: resolveInside(base.root, systemdInit) === undefined ? "/sbin/init" : systemdInit,
        // File times are kept, because Python compares them with those of its compiled files.
        epochSeconds: Math.floor(Date.now() / 1000),
      },
    );
    chmodSync(workspace, 0o755);
    return built;
  });
}

/** Returns the SHA-256 of everything that goes into a derived version, except the contents of remote repositories. */
export function derivationDigest({ base, definition, additions }: Derivation): string {
  const { directory, ...fields } = definition;
  return createHash("sha256")
    .update(JSON.stringify([builderVersion, referenceOf(base), base.builtAtMs, fields, additions]))
    .update(directory === undefined ? "" : describeFiles(directory))
    .digest("hex");
}

/** @throws AppError if the base image lacks a program that the definition needs */
export function checkBase({ base, definition }: Derivation): void {
  const { packages, repositories, components, drivers } = definition;
  const has = (program: string): boolean => resolveInside(base.root, program) !== undefined;
  if (packages.length + repositories.length + components.length > 0 && !has("/usr/bin/apt-get")) {
    const isOutdated = has("/usr/bin/dpkg") && has(systemdInit) && base.source === undefined;
    throw new AppError(
      "invalid",
      `cannot install packages: the base image ${referenceOf(base)} has no apt-get`,
      {
        hint: isOutdated
          ? `provision build-image ${base.name} (the version was built by an earlier release)`
          : "build on debian-13, or install the software with the definition's files and script",
      },
    );
  }
  if (drivers.length > 0 && !has("/usr/bin/dracut")) {
    throw new AppError(
      "invalid",
      `cannot add drivers to the initrd: the base image ${referenceOf(base)} has no dracut`,
    );
  }
}

function referenceOf({ name, version }: ImageVersion): string {
  return `${name}@${version}`;
}

/** Runs images/edit.sh inside the workspace's tree, and writes its output to the image's build log. */
async function applyDefinition(
  workspace: string,
  { name, base, definition }: Derivation,
  { store, environment, signal, onProgress, log }: DeriveOptions,
): Promise<void> {
  const shared = path.join(workspace, ".shared");
  writeDeriveInputs(shared, name, definition);
  const logFile = path.join(store, name, "build.log");
  const output = createWriteStream(logFile);
  // On a full disk the log is lost, and the build reports the cause itself.
  output.on("error", () => undefined);
  const child = runInside(
    {
      root: path.join(workspace, versionFiles.root),
      shared,
      command: ["/bin/sh", `${sharedPlace}/edit.sh`, "derive"],
      network: true,
      terminal: false,
      path: environment["PATH"],
      environment: { ...proxyVariables(environment), HOME: "/root", PROVISION_DEFINITION: sharedDefinition },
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
  for await (const line of child.iterable({ from: "all" })) {
    output.write(`${line}\n`);
    const progress = readProgress(line);
    if (progress !== undefined) onProgress(progress);
    if (line.startsWith("W: NIC driver ")) log.warn({}, line.slice("W: ".length));
    if (!line.startsWith("==> ") && lines.push(line) > rememberedLines) lines.shift();
  }
  const result = await child;
  await new Promise((resolve) => output.end(resolve));
  signal.throwIfAborted();
  rmSync(shared, { recursive: true });
  if (!result.failed) return;
  const last = lastWords(lines);
  const hint = derivedFailureHint(last, base.name);
  throw new AppError(
    "environment",
    [`failed to build ${name}:`, ...last.map((line) => `  ${line}`)].join("\n"),
    {
      hint: `${hint === undefined ? "" : `${hint}; `}see the full output in ${logFile}`,
    },
  );
}
