import type { WriteStream } from "node:fs";
import path from "node:path";
import { openBuildLog } from "./build-log.ts";
import { removeTreeSync } from "../../../common/remove-tree.ts";
import { type Accounts, accountsOf } from "./account-ids.ts";
import { Tree } from "./foreign-tree.ts";
import { AppError, errnoOf } from "../../base/lib/errors.ts";
import { shellQuoted } from "../../base/lib/shell-quote.ts";
import { hostArchitecture, type ImageArchitecture } from "../../state/model/image-architecture.ts";
import type { Mirrors } from "../../state/model/mirrors.ts";
import { execa } from "../../base/os/execa.ts";
import { signalGroup } from "../../base/os/processes.ts";
import { notInstalled } from "../../base/os/system-packages.ts";
import { aptMirrorsScript, commonImageFiles } from "../../paths.ts";
import { type ImageDefinition, customizeScript } from "./definition.ts";
import { emulationPrefix } from "./emulation.ts";
import { failureHint, lastWords } from "./failure.ts";
import { proxyVariables } from "./inside.ts";
import { mirrorFailure } from "./mirrors/mirror-failure.ts";
import { type PlacedMirror, writeHostMirrors } from "./mirrors/mirror-files.ts";

export type MmdebstrapRun = {
  definition: ImageDefinition;
  definitionDirectory: string;
  architecture: ImageArchitecture;
  nodeBinary: string;
  /** The tree of the definition's `kernelOf`, where it has one. */
  kernelTree?: string;
  /** The root file system is made here; must not exist. */
  root: string;
  /** Everything it says. */
  logFile: string;
  /** PATH, and proxies if there are any. */
  environment: Readonly<Record<string, string | undefined>>;
  mirrors?: Mirrors;
  /** False where the right to make namespaces is missing, and nothing is mounted either. */
  isolated: boolean;
  onLine: (line: string) => void;
  signal: AbortSignal;
};

/** Lines kept for the error message. */
const rememberedLines = 200;

/** How long it may take to put its own things away when asked to end. */
const endTimeoutMs = 15_000;

/** Runs mmdebstrap to its end. When the signal is aborted it is ended, and this rejects after it is gone. Returns the accounts that the tree had before the definition's script. */
export async function runMmdebstrap(run: MmdebstrapRun): Promise<Accounts> {
  // Beside the tree, the credentials are removed with the workspace even if this process is killed.
  const directory = path.resolve(`${run.root}.mirrors`);
  try {
    const mirrors = writeHostMirrors(directory, run.mirrors);
    await runWith(run, mirrors, mirrors.length === 0 ? undefined : directory);
    const tree = new Tree(run.root);
    for (const place of ["/var/cache/apt", "/var/lib/apt/lists"]) tree.remove(place);
    return accountsOf(new Tree(accountsCopy(run.root)));
  } finally {
    for (const each of [directory, accountsCopy(run.root)]) removeTreeSync(each);
  }
}

const accountsCopy = (root: string): string => path.resolve(`${root}.accounts`);

async function runWith(
  run: MmdebstrapRun,
  mirrors: readonly PlacedMirror[],
  mirrorFiles: string | undefined,
): Promise<void> {
  const [file = "", ...args] = [
    ...(run.isolated ? [...emulationPrefix(run.architecture), ...isolation] : []),
    "mmdebstrap",
    ...mmdebstrapArguments(run, mirrorFiles),
  ];
  const log = openBuildLog(run.logFile);
  const lines: string[] = [];
  const child = execa(file, args, {
    all: true,
    buffer: false,
    reject: false,
    stdin: "ignore",
    // A group of its own: Ctrl-C in a terminal reaches only the one who decides what to do about it.
    detached: true,
    extendEnv: false,
    env: childEnvironment(run),
  });
  let killTimer: NodeJS.Timeout | undefined;
  const stop = (): void => {
    signalGroup(child.pid, "SIGTERM");
    killTimer = setTimeout(() => signalGroup(child.pid, "SIGKILL"), endTimeoutMs);
  };
  run.signal.addEventListener("abort", stop, { once: true });
  if (run.signal.aborted) stop();
  for await (const line of child.iterable({ from: "all" })) {
    log.write(`${line}\n`);
    lines.push(line);
    if (lines.length > rememberedLines) lines.shift();
    run.onLine(line);
  }
  const result = await child;
  run.signal.removeEventListener("abort", stop);
  clearTimeout(killTimer);
  await closed(log);
  run.signal.throwIfAborted();
  if (result.failed) throw failure(run, mirrors, lines, result.exitCode, errnoOf(result.cause));
}

/**
 * mmdebstrap mounts /proc, /sys and /dev into the tree. In a mount and process namespace of its own nothing of that is
 * seen outside, and nothing outlives it: not when it is killed, and not when we are (--pdeathsig).
 */
const isolation =
  "setpriv --pdeathsig KILL unshare --mount --pid --fork --kill-child=KILL --mount-proc".split(" ");

/** The command line, mmdebstrap(1). `mirrorFiles` is the directory of `writeHostMirrors`. */
export function mmdebstrapArguments(
  run: Pick<MmdebstrapRun, "definition" | "definitionDirectory" | "architecture" | "root">,
  mirrorFiles?: string,
): string[] {
  const { definition, architecture } = run;
  const packages = [...definition.packages, ...(definition.packagesByArchitecture[architecture] ?? [])];
  const script = path.join(run.definitionDirectory, customizeScript);
  // mmdebstrap goes no further where packages are only to be unpacked.
  const hook = definition.variant === "extract" ? "--extract-hook" : "--customize-hook";
  // mmdebstrap would leave a mirror from its command line in the image. With these hooks, the image is the same as without a mirror.
  const redirect = `perl ${shellQuoted(aptMirrorsScript)} "$1"`;
  const files = shellQuoted(mirrorFiles ?? "");
  const mirrorHooks = [
    `--setup-hook=cat ${files}/apt.conf >>"$MMDEBSTRAP_APT_CONFIG" && APT_CONFIG=$MMDEBSTRAP_APT_CONFIG ${redirect} ${files}`,
    `${hook}=${redirect}`,
  ];
  return [
    "--verbose",
    "--mode=root",
    "--format=directory",
    `--variant=${definition.variant}`,
    `--architectures=${architecture}`,
    // The emulator is already checked and loaded; mmdebstrap would copy it into the tree.
    ...(architecture === hostArchitecture ? [] : ["--skip=check/qemu"]),
    `--components=${definition.components.join(",")}`,
    // The tree is thrown away when the machine fails meanwhile.
    "--dpkgopt=force-unsafe-io",
    ...definition.dpkgExclude.map((pattern) => `--dpkgopt=path-exclude=${pattern}`),
    ...definition.dpkgInclude.map((pattern) => `--dpkgopt=path-include=${pattern}`),
    '--aptopt=APT::Install-Recommends "false"',
    ...(packages.length === 0 ? [] : [`--include=${packages.join(",")}`]),
    // A tree of packages that are only unpacked has no accounts yet.
    `${hook}=install -D -t ${shellQuoted(`${accountsCopy(run.root)}/etc`)} "$1/etc/passwd" "$1/etc/group" 2>/dev/null || true`,
    `${hook}=${shellQuoted(script)} "$1"`,
    ...(mirrorFiles === undefined ? [] : mirrorHooks),
    // mmdebstrap cleans up with this machine's apt-get and a configuration file in the tree's /tmp. If customize.sh has
    // emptied /tmp, that would delete this machine's package lists, or fail while apt is running here.
    "--skip=cleanup/apt",
    definition.suite,
    run.root,
  ];
}

/** Returns the environment variables for customize.sh. */
export function customizeEnvironment({
  definition: { dracut, sourceDateEpoch },
  nodeBinary,
  kernelTree,
}: Pick<MmdebstrapRun, "definition" | "nodeBinary" | "kernelTree">): Record<string, string> {
  return {
    COMMON_DIRECTORY: commonImageFiles,
    NODE_BINARY: nodeBinary,
    SOURCE_DATE_EPOCH: String(sourceDateEpoch),
    ...(kernelTree === undefined ? {} : { KERNEL_TREE: kernelTree }),
    ...(dracut === undefined
      ? {}
      : { DRACUT_MODULES: dracut.modules.join(" "), DRACUT_DRIVERS: dracut.drivers.join(" ") }),
  };
}

/** Nothing of the builder's own environment may change the image. */
function childEnvironment(run: MmdebstrapRun): Record<string, string> {
  const { PATH } = run.environment;
  return {
    ...(PATH === undefined ? {} : { PATH }),
    ...proxyVariables(run.environment),
    ...customizeEnvironment(run),
    LC_ALL: "C.UTF-8",
    // Debian's hooks are not to make a second initrd.
    INITRD: "No",
  };
}

function failure(
  run: MmdebstrapRun,
  mirrors: readonly PlacedMirror[],
  lines: readonly string[],
  exitCode: number | undefined,
  errno: string | undefined,
): AppError {
  const absent = lines.some((line) => /failed to execute mmdebstrap/.test(line)); // as unshare says it
  if (errno === "ENOENT" || absent) return notInstalled("mmdebstrap");
  const words = lastWords(lines);
  const mirror = mirrorFailure(lines, mirrors);
  const hint = mirror?.hint ?? failureHint(words) ?? failureHint(lines);
  const summary = mirror?.cause ?? `mmdebstrap failed (exit status ${exitCode ?? "unknown"})`;
  return new AppError("environment", [`${summary}:`, ...words.map((line) => `  ${line}`)].join("\n"), {
    hint: [...(hint === undefined ? [] : [hint]), `see the full output in ${run.logFile}`].join("; "),
  });
}

function closed(log: WriteStream): Promise<void> {
  return new Promise((resolve) => log.end(() => resolve()));
}
