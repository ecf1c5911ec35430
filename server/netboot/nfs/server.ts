import { chmodSync, existsSync, mkdirSync, readlinkSync, realpathSync, rmSync, statSync } from "node:fs";
import path from "node:path";
import { stateArea } from "../../state/store/head-areas.ts";
import { claim, removeFound, surveyEntry } from "../../base/os/ownership.ts";
import { nfsRecovery } from "../../state/store/head-files.ts";
import type { Config } from "../../state/config/config.ts";
import { exportProblem } from "../../state/config/export-directory.ts";
import { AppError, messageOf } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { readRecord } from "../../base/os/child.ts";
import { fileVersion } from "../../base/os/file-version.ts";
import { readOrEmpty, replaceFile } from "../../base/os/files.ts";
import type { Loop } from "../../base/os/every.ts";
import { Supervisor, type SupervisorStatus } from "../../base/os/supervisor.ts";
import { type BackendName, type NfsBackend, runIn } from "./backend.ts";
import { chooseBackend } from "./choice.ts";
import { clientsProblem, updateClients } from "./client-updates.ts";
import { type ClientConfig, type NfsNodes, trackClients } from "./clients.ts";
import { type ExportConfig, type NfsExports, exportsOf } from "./exports.ts";
import { ganeshaBackend, ganeshaConfigFile, recoveryDirectory } from "./ganesha.ts";
import { hasHandleKey, prepareHandleSigning, signsHandles } from "./handle-signing.ts";
import { exportsFile, kernelBackend } from "./kernel.ts";
import { lockRecorder } from "./lock-records.ts";
import { isOwnFileSystem } from "./mounts.ts";
import { portableMarker, type PortableRoots, type PortableRootsDeps } from "./portable-roots.ts";
import { type ProbeResult, createProbe } from "./probe.ts";
import { nfsProgram, recordFile } from "./program.ts";
import { findServers, withSystemDirectories } from "./servers-found.ts";
import type { HeadProblem } from "../../state/problems/open-problem.ts";

export type NfsStatus = SupervisorStatus & {
  /** Absent before the start has chosen one. */
  backend?: BackendName;
  /** True if a guessed file handle can reach files outside the exports. */
  unconfined: boolean;
  /** These problems do not include a failure of the server itself. */
  problems: readonly HeadProblem[];
  exports: readonly { path: string; access: "ro" | "rw" }[];
};

export type NfsServer = {
  exports: NfsExports;
  /**
   * Adopts the server that a previous head has left running, or starts one. Throws if none is installed or its port is in
   * use. A server that exits later is restarted.
   */
  start: () => Promise<void>;
  /** Stops the server, and nodes wait until it is back. If the machine's own NFS service runs it, it continues to serve them. */
  stop: () => Promise<void>;
  /** Replaces `stop` if the head could not start. If a previous head had a server, nodes may use it, so it keeps running. */
  leave: () => Promise<void>;
  status: () => NfsStatus;
  /** Asks the server itself for each export. */
  checkExports: () => Promise<readonly ({ path: string } & ProbeResult)[]>;
};

type AccountChanges = { revision: () => number; errors: () => readonly string[] };

export type NfsServerOptions = {
  config: ExportConfig & ClientConfig & Pick<Config, "nfs">;
  nodes: NfsNodes;
  /** The root files to export in a way that another head can take over, and the object that mounts them. */
  roots?: { mounts: PortableRoots; wanted: PortableRootsDeps["wanted"] };
  /** Set if nodes get the head's accounts. The server then takes each user's groups from the head, not from the request. */
  accounts?: AccountChanges | undefined;
  log: Log;
  /** Resolves when the head has its address. Health checks pause until then: a restart would not help. */
  reachable?: () => Promise<void>;
  /** PATH, where the servers' programs are looked for. */
  searchPath: string;
  /** The kernel backend's; elsewhere in tests. */
  exportsFile?: string;
};

/** Creates the head's NFS component. Throws if the configured directories cannot be exported. */
export function createNfsServer(options: NfsServerOptions): NfsServer {
  const { config, nodes, roots, accounts, log, exportsFile: listed = exportsFile } = options;
  const { exports, problem: omitted } = availableExports(config);
  const searchPath = withSystemDirectories(options.searchPath);
  const direct = createProbe(exports);
  const alive = async (): Promise<ProbeResult> => {
    await options.reachable?.();
    return direct.alive();
  };
  const probe = { ...direct, alive };
  const run = runIn(searchPath);
  const directory = path.join(config.stateDirectory, "nfs");
  const isMember = config.isMember === true;
  const clients = trackClients(config, nodes, roots && (() => roots.mounts.directories()));
  const managesGroups = accounts !== undefined;
  const kernel = kernelBackend({
    exports,
    clients,
    managesGroups,
    groupsVersion: () => groupsVersion(accounts),
    directory,
    run,
    exportsFile: listed,
    skipsGrace: isMember,
    // The nodes of a pair continue with the other head.
    isInUse: () => !isMember && nodes.anyRunning(),
  });
  // The mounts of the root files stay for as long as their exports do.
  const releaseRoots = async (): Promise<void> =>
    await roots?.mounts.stop(kernel.hasKeptExports() ? undefined : run);
  let running: { supervisor: Supervisor; backend: BackendName } | undefined;
  let recorder: Supervisor | undefined;
  let updates: Loop | undefined;
  return {
    exports,
    start: async () => {
      const { backend: wanted } = config.nfs;
      const wasKernel =
        kernel.hasKeptExports() || readRecord(recordFile(directory))?.command.file === kernel.command.file;
      if (wanted === "none") {
        // The administrator now manages the exports. Remove the exports file that a previous head may have left behind.
        if (wasKernel) kernel.forget();
        return;
      }
      if (omitted !== undefined) log.error({ problem: omitted }, "some directories are not exported");
      prepareDirectories(exports);
      claim(stateArea(directory));
      // Ganesha would otherwise refuse to open files until the clients of this head's last term are back.
      if (isMember) removeFound(directory, surveyEntry(recoveryDirectory(directory), nfsRecovery));
      // The mounts come first, because a server without them would tell the nodes that their root no longer exists.
      const mountsRoots = roots !== undefined && needsRootMounts(roots.mounts, nodes, directory);
      if (mountsRoots) await roots.mounts.start({ wanted: roots.wanted, exports, run, log });
      const found = await findServers(searchPath, run);
      // File handles work only with the server that issued them, so running nodes keep Ganesha and its kind of handles.
      const isGaneshaInUse = existsSync(ganeshaConfigFile(directory)) && nodes.anyRunning();
      const keepsGanesha = wanted === "auto" && isGaneshaInUse && found.ganesha.program !== undefined;
      let backend: NfsBackend = kernel;
      if (chooseBackend(keepsGanesha ? "ganesha" : wanted, found) === "ganesha") {
        const env = await ganeshaEnvironment({ directory, exports, log }, isGaneshaInUse);
        backend = ganeshaBackend({
          program: "ganesha.nfsd",
          ...found.ganesha,
          exports,
          clients,
          // Without the preloaded library, Ganesha would refuse the users that the head does not know.
          managesGroups: managesGroups && "LD_PRELOAD" in env,
          mountNamespace: mountsRoots ? readlinkSync("/proc/self/ns/mnt") : undefined,
          directory,
          env,
        });
      }
      // The kernel server's exports file survives even a power cut, and the machine's own NFS service would export it.
      if (wasKernel && backend !== kernel) await kernel.withdraw();
      const paths = exports.directories.map((each) => each.path);
      const supervisor = new Supervisor(
        nfsProgram({
          backend,
          paths,
          roots: () => clients().roots ?? [],
          probe,
          directory,
          searchPath,
          log,
          endsWithHead: isMember,
        }),
        log,
      );
      running = { supervisor, backend: backend.name };
      recorder = backend === kernel ? lockRecorder(directory, searchPath, log) : undefined;
      // Nodes can boot without the recorder, so its failure appears only in the status.
      await recorder?.apply().catch(() => undefined);
      try {
        await supervisor.apply();
      } catch (error) {
        await supervisor.stop();
        await recorder?.stop();
        await releaseRoots();
        throw error;
      }
      if (backend === kernel) rmSync(ganeshaConfigFile(directory), { force: true });
      updates = updateClients({ backend, status: () => supervisor.status(), log });
    },
    stop: async () => {
      await updates?.stop();
      await running?.supervisor.stop();
      await recorder?.stop();
      await releaseRoots();
    },
    leave: async () => {
      await updates?.stop();
      const isInUse = !isMember && running?.supervisor.hasInherited === true;
      for (const each of [running?.supervisor, recorder]) await (isInUse ? each?.leave() : each?.stop());
      await (isInUse ? roots?.mounts.stop() : releaseRoots());
    },
    status: () => {
      const status = running?.supervisor.status() ?? notStarted(config.nfs.backend);
      const own = status.message ?? clientsProblem(updates);
      // The kernel's problem can have the same cause. Each of the others lasts, and must not hide another.
      const others = {
        kernel: own === undefined ? kernel.problem?.() : undefined,
        omitted,
        roots: roots?.mounts.problem(),
        recorder: recorderProblem(recorder),
      };
      const problems = Object.entries(others).flatMap(([subject, text]): HeadProblem[] =>
        text === undefined ? [] : [{ kind: "exports", subject, text }],
      );
      const message = [own ?? [], problems.map(({ text }) => text)].flat().join("; ");
      return {
        ...status,
        ...(running === undefined ? {} : { backend: running.backend }),
        ...(message !== "" && { message }),
        problems,
        unconfined: running?.backend === "ganesha" && isUnconfined(status, exports, directory),
        exports: exports.directories.map(({ path, access }) => ({ path, access })),
      };
    },
    checkExports: () =>
      Promise.all(
        [...exports.directories.map(({ path }) => path), ...(clients().roots ?? [])].map(async (path) => ({
          path,
          ...(await probe.serves(path)),
        })),
      ),
  };
}

/** Returns undefined while an account source fails, because the kernel's cached groups are then better than new ones. */
export function groupsVersion(accounts: AccountChanges | undefined): string | undefined {
  if (accounts !== undefined && accounts.errors().length > 0) return undefined;
  // Debian's /etc/nfs.conf makes mountd look up groups even if nodes do not get the head's accounts.
  return `${accounts?.revision()} ${fileVersion("/etc/group")}`;
}

/** After the option is turned off, the mounts stay until the head starts while no node runs, because nodes may still read from them. */
function needsRootMounts({ isEnabled }: PortableRoots, nodes: NfsNodes, directory: string): boolean {
  const marker = portableMarker(directory);
  if (isEnabled) {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    if (readOrEmpty(marker) === "") replaceFile(marker, String(Date.now()));
  } else if (existsSync(marker)) {
    if (nodes.anyRunning()) replaceFile(marker, "");
    else rmSync(marker);
  }
  return existsSync(marker);
}

function recorderProblem(recorder: Supervisor | undefined): string | undefined {
  const message = recorder?.status().message;
  return message === undefined ? undefined : `locks will not survive a restart: ${message}`;
}

/** Leaves out the configured directories that cannot be exported: either server would fail, and no node could boot. */
export function availableExports(config: ExportConfig): { exports: NfsExports; problem: string | undefined } {
  const checked = (config.exports ?? []).map((entry) => ({
    entry,
    obstacle: entry.source === undefined ? exportProblem(entry) : undefined,
  }));
  const available = checked.flatMap(({ entry, obstacle }) => (obstacle === undefined ? [entry] : []));
  const reasons = checked.flatMap(({ obstacle }) => obstacle?.message ?? []);
  return {
    exports: exportsOf({ ...config, exports: available }),
    problem: reasons.length === 0 ? undefined : `not exported: ${reasons.join("; ")}`,
  };
}

/** Returns the environment that makes Ganesha sign its file handles, or an empty one if it cannot start signing now. */
async function ganeshaEnvironment(
  { directory, exports, log }: { directory: string; exports: NfsExports; log: Log },
  isInUse: boolean,
): Promise<Record<string, string>> {
  if (hasHandleKey(directory)) return await prepareHandleSigning(directory, exports);
  try {
    if (!isInUse) return await prepareHandleSigning(directory, exports);
    log.warn({}, "NFS file handles stay unsigned until the head starts while no node is running");
  } catch (error) {
    log.warn({ error: messageOf(error) }, "NFS file handles are not signed");
  }
  return {};
}

function isUnconfined(
  { state, pid }: SupervisorStatus,
  { directories }: NfsExports,
  directory: string,
): boolean {
  if (state !== "running" || pid === undefined || signsHandles(pid, directory)) return false;
  return directories.some((each) => !isOwnFileSystem(each.path));
}

function notStarted(wanted: Config["nfs"]["backend"]): SupervisorStatus {
  return wanted === "none"
    ? { state: "running", restarts: 0, message: "not managed by the head (nfs.backend is none)" }
    : { state: "stopped", restarts: 0 };
}

/** Creates the missing directories. Existing ones keep the owner and mode that the administrator gave them. */
export function prepareDirectories(exports: Pick<NfsExports, "directories">): void {
  for (const { path: directory, access } of exports.directories) {
    // A writable directory is like /tmp: every user may create files, and delete only their own.
    const mode = access === "rw" ? 0o1777 : 0o755;
    if (statSync(directory, { throwIfNoEntry: false }) === undefined) makeDirectory(directory, mode);
    const real = realpathSync(directory);
    if (real !== directory) {
      throw new AppError("environment", `${directory} is reached through a symbolic link`, {
        hint: `use ${real} in the configuration; NFS exports require the real path`,
      });
    }
  }
}

function makeDirectory(directory: string, mode: number): void {
  try {
    mkdirSync(directory, { recursive: true, mode: 0o755 });
    chmodSync(directory, mode);
  } catch (error) {
    throw new AppError("environment", `cannot create ${directory}: ${messageOf(error)}`, { cause: error });
  }
}
