import { existsSync } from "node:fs";
import { chmod, mkdir, rename } from "node:fs/promises";
import path from "node:path";
import { scratchDirectory } from "../../../common/remove-tree.ts";
import { AppError, messageOf } from "../../base/lib/errors.ts";
import { execa } from "../../base/os/execa.ts";
import { pinnedNode } from "../../paths.ts";
import { findProgram } from "../../base/os/processes.ts";
import { isLocalMirror, type Mirrors } from "../../state/model/mirrors.ts";
import { fileDigest } from "./inputs.ts";
import { resolveMirror } from "./mirrors/locations.ts";

/** An npm package that contains Node, and the SHA-256 of its file `bin/node`. */
export type NodePackage = { name: string; version: string; sha256: string };

type Context = {
  environment: Readonly<Record<string, string | undefined>>;
  signal: AbortSignal;
  mirrors?: Mirrors;
  onStart?: () => void;
};

const timeoutMs = 600_000;

/** It runs in a child process, because Node reads the options for proxies and certificates only when it starts. */
const fetchScript = `
const [url, file] = process.argv.slice(1);
const authorization = require("node:fs").readFileSync(0, "utf8");
fetch(url, { headers: authorization ? { authorization } : {} })
  .then((response) => {
    if (!response.ok) throw new Error("HTTP status " + response.status);
    return require("node:fs/promises").writeFile(file, response.body);
  })
  .catch((error) => {
    console.error(url.replace(/\\/\\/[^/]*@/, "//") + ": " + (error.cause?.message || error.cause?.code || error.message));
    process.exitCode = 1;
  });`;

/**
 * Downloads the Node binary of an npm package to `file`, unless an intact copy is there.
 * @throws AppError "environment" if the download fails or has another checksum
 */
export async function downloadNode(file: string, wanted: NodePackage, context: Context): Promise<void> {
  if (existsSync(file) && (await fileDigest(file)) === wanted.sha256) return;
  context.onStart?.();
  try {
    await mkdir(path.dirname(file), { recursive: true });
    await using scratch = scratchDirectory(path.join(path.dirname(file), ".download-"));
    const archive = await fetchArchive(scratch.path, wanted, context);
    const binary = path.join(scratch.path, "node");
    // The archive is not verified yet, so tar writes no file under a name from it.
    await execa("tar", ["-xzOf", archive, "package/bin/node"], {
      stdout: { file: binary },
      buffer: { stdout: false },
    });
    const found = await fileDigest(binary);
    if (found !== wanted.sha256) throw new Error(`its SHA-256 is ${found}, expected ${wanted.sha256}`);
    await chmod(binary, 0o755);
    await rename(binary, file);
  } catch (error) {
    if (context.signal.aborted)
      throw new AppError("unavailable", "the download was interrupted", { cause: error });
    const { stderr = "" } = error as { stderr?: string };
    const reason = stderr.split("\n").slice(0, 3).join("; ") || messageOf(error);
    throw new AppError(
      "environment",
      `cannot download Node.js (npm package ${wanted.name}@${wanted.version}): ${reason}`,
      {
        hint: "check the network, https_proxy and npm_config_registry or mirrors.npm, or give that package's bin/node with --node-binary",
        cause: error,
      },
    );
  }
}

/** Without a mirror, this uses npm if it is installed, because only npm knows the registry, credentials and proxy in its configuration files. */
async function fetchArchive(
  directory: string,
  { name, version }: NodePackage,
  { environment, signal, mirrors = {} }: Context,
): Promise<string> {
  const archive = path.join(directory, `${name}-${version}.tgz`);
  const mirror = mirrors.npm === undefined ? undefined : resolveMirror("npm", mirrors.npm, mirrors);
  if (mirror !== undefined && isLocalMirror(mirror.location))
    return path.join(mirror.location, path.basename(archive));
  const login =
    mirror?.login && Buffer.from(`${mirror.login.user}:${mirror.login.password}`).toString("base64");
  const options = {
    cwd: directory,
    env: environment,
    extendEnv: false,
    cancelSignal: signal,
    timeout: timeoutMs,
  } as const;
  const npm = findProgram("npm", environment["PATH"] ?? "");
  if (npm === undefined || mirror !== undefined) {
    const registry =
      mirror?.location ??
      environment["npm_config_registry"] ??
      environment["NPM_CONFIG_REGISTRY"] ??
      "https://registry.npmjs.org";
    const url = `${registry.replace(/\/+$/, "")}/${name}/-/${path.basename(archive)}`;
    await execa(
      pinnedNode,
      ["--no-warnings", "--use-env-proxy", "--use-system-ca", "-e", fetchScript, url, archive],
      // Other users can read the command line, so the credentials go through standard input.
      { ...options, input: login === undefined ? "" : `Basic ${login}` },
    );
  } else {
    const flags = [
      "--ignore-scripts",
      "--loglevel=error",
      "--fetch-retries=1",
      "--fetch-retry-mintimeout=1000",
    ];
    await execa(npm, ["pack", `${name}@${version}`, ...flags], { ...options, stdin: "ignore" });
  }
  return archive;
}
