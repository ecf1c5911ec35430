import { chmodSync, existsSync, mkdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { resolve } from "node:path";
import type { Config } from "../../../state/config/config.ts";
import { markInitialized, parseConfig } from "../../../state/config/load.ts";
import { acceptanceFile } from "../../../netboot/nfs/export-holders.ts";
import { openCore } from "../../../wiring/core.ts";
import { hasVote, otherHead, ownEntry, readMembership } from "../../../standby/membership.ts";
import { PeerHead } from "../../../standby/peer-backup.ts";
import { outsideLabError } from "../../../state/config/test-head.ts";
import { markAsSource } from "../../../standby/source-marker.ts";
import { decodeYaml } from "../../../base/lib/decode-yaml.ts";
import { AppError, messageOf } from "../../../base/lib/errors.ts";
import { silentLog } from "../../../base/lib/log.ts";
import type { HttpService } from "../../../state/model/http-service.ts";
import { restoreDump } from "../../../state/store/backups/accounting-dump.ts";
import { ancestorsOf } from "../../../state/store/backups/collect.ts";
import { readHeadFiles } from "../../../state/store/backups/contents.ts";
import { inspectBackup } from "../../../state/store/backups/inspect.ts";
import { restoreBackup, type Restored, unusableBackup } from "../../../state/store/backups/restore.ts";
import {
  createMissing,
  type FilePlan,
  planFiles,
  restoreModes,
  setAside,
} from "../../../state/store/backups/restore-files.ts";
import { type Omission, sitePlaces } from "../../../state/store/head-files.ts";
import {
  backupDirectory,
  databaseFile,
  markerFile,
  membershipFile,
} from "../../../state/store/state-files.ts";
import { headListens } from "../../client.ts";
import type { Run } from "../../run.ts";
import { checkAccess } from "./backup-access.ts";
import { chooseBackup } from "./choose-backup.ts";
import { findLaterSecrets, secretWarnings } from "./later-secrets.ts";
import { type MissingRecipes, missingRecipes, restoreRecipes } from "../../../nodes/image/saved-recipes.ts";
import { keepSecrets, type KeptSecrets } from "../../../nodes/rotations/keep-secrets.ts";
import { readSecrets } from "../../../nodes/rotations/stored-secrets.ts";
import { newMungeKey } from "../../../nodes/rotations/munge-key.ts";
import { labOfConfig, withoutTestMark } from "../../../state/config/test-head.ts";
import { configOf } from "../../run-config.ts";

export type RestoreResult = Omit<Restored, "files"> & {
  dryRun: boolean;
  secrets: KeptSecrets;
  /** The files that were missing. */
  createdFiles: readonly string[];
  /** The files that differ from the backup. They are left as they are. */
  differingFiles: readonly string[];
  /** The directory with the backup's versions of the differing files. */
  copies?: string;
  /** The names of the files in the backup that have no place on this head. */
  refusedFiles: readonly string[];
  omitted: readonly Omission[];
  /** The commands that build the lost images whose recipes were restored. Absent if there is none. */
  imageBuilds?: readonly string[];
  /** Set on one of two heads. The restore takes effect when this head starts, unless the file `marker` is deleted before. */
  pair?: { otherHead: string; isBackupFromOtherHead: boolean; marker: string };
};

/** The state directory of a head whose configuration is lost, unless the administrator names a backup. */
const defaultStateDirectory = "/var/lib/provision";

/** Restores the database, and the files of the backup that this head lacks. @throws AppError */
export async function restoreHead(run: Run, source: string | undefined): Promise<RestoreResult> {
  const { dryRun = false } = run.options;
  const signal = run.context.interrupt();
  const existing = existsSync(run.configFile()) ? configOf(run) : undefined;
  await using peer = existing && peerOf(existing);
  if (existing !== undefined && peer !== undefined && source === undefined)
    await refuseNeedlessRestore(existing, peer);
  using chosen = await chooseBackup(
    run,
    source,
    backupDirectory(existing?.stateDirectory ?? defaultStateDirectory),
    peer,
  );
  const { file, original } = chosen;
  const config = existing ?? (await configOfBackup(file, run.configFile()));
  checkAccess(config.stateDirectory, !dryRun);
  if (!dryRun && (await headListens(config.socket))) {
    throw new AppError("conflict", "cannot restore the database while the head is running", {
      hint: "systemctl stop provision, restore, then systemctl start provision; nodes keep running",
    });
  }
  const membership = readMembership(config.stateDirectory);
  if (membership !== undefined && !hasVote(membership)) {
    throw new AppError(
      "conflict",
      "this head cannot become active, so it cannot publish a restored database",
      {
        hint: "restore on the active head",
      },
    );
  }
  const absent = ancestorsOf(resolve(config.stateDirectory)).filter((each) => !existsSync(each));
  let services: readonly HttpService[] = [];
  let secrets: KeptSecrets = { kept: [], removedTokens: [], returningNodes: [], resetNodes: [] };
  const { files, ...restored } = await restoreBackup(file, config.stateDirectory, {
    load: async (stateDirectory) => {
      const core = await openCore({ ...config, stateDirectory }, { log: silentLog });
      services = core.directory.services();
      await core.close();
    },
    amend: async (copy, backup) => {
      const { headKey } = readSecrets(copy);
      const later = await findLaterSecrets({
        backup,
        headKey,
        stateDirectory: config.stateDirectory,
        peer,
        signal,
      });
      secrets = keepSecrets(copy, later, {
        backupAtMs: backup.createdAtMs,
        nowMs: Date.now(),
        makeMungeKey: newMungeKey,
      });
      for (const warning of secretWarnings(secrets)) run.terminal.err(`provision: warning: ${warning}`);
    },
    ...(dryRun ? { dryRunIn: tmpdir() } : {}),
    nowMs: Date.now(),
    signal,
  });
  if (membership !== undefined && !dryRun) markAsSource(config.stateDirectory);
  const plan = planFiles(files.files, config, sitePlaces(config, services));
  const recipes = missingRecipes(files.files, config.imageStore);
  const { copies, dump } = dryRun
    ? { copies: undefined, dump: restoreDump(file, config.stateDirectory, true) }
    : writeFiles(config, file, plan, recipes, absent);
  // A new head need not have the mounts of the head that made the backup.
  if (existing === undefined && !dryRun) writeFileSync(acceptanceFile(config), "");
  return {
    dryRun,
    ...restored,
    secrets,
    backup: { ...restored.backup, file: original?.file ?? file },
    createdFiles: [
      ...plan.missing.filter(({ content }) => content !== undefined).map(({ path }) => path),
      ...(dump === undefined ? [] : [dump]),
      ...recipes.map((each) => each.file),
    ],
    differingFiles: plan.differing.map(({ path }) => path),
    ...(copies === undefined ? {} : { copies }),
    refusedFiles: plan.refused,
    omitted: files.omitted,
    ...(recipes.length > 0 && { imageBuilds: recipes.flatMap(({ commands }) => commands) }),
    ...(peer && {
      pair: {
        otherHead: peer.name,
        isBackupFromOtherHead: original !== undefined,
        marker: markerFile(config.stateDirectory),
      },
    }),
  };
}

function peerOf({ stateDirectory, file }: Config): PeerHead | undefined {
  // Only root can read the membership.
  checkAccess(membershipFile(stateDirectory));
  const membership = readMembership(stateDirectory);
  // A removed head no longer has its key.
  const peer = membership && ownEntry(membership) && otherHead(membership);
  const refusal = peer && outsideLabError(file, "the other head");
  if (refusal !== undefined) throw refusal;
  return membership && peer && new PeerHead(stateDirectory, membership, peer);
}

/** A head that has only lost its own copy needs no backup, and a restore would replace the good data on the other head. */
async function refuseNeedlessRestore({ stateDirectory, socket }: Config, peer: PeerHead): Promise<void> {
  const file = databaseFile(stateDirectory);
  if (await headListens(socket)) return;
  const isLost = !existsSync(file) || (await inspectBackup(file)).state === "damaged";
  if (!isLost || !(await peer.isActive())) return;
  throw new AppError(
    "conflict",
    `only this head's database is lost; a restore would replace the data of ${peer.name}, which is active`,
    {
      hint: "start this head, which loads the database from etcd; to take both heads back to a backup, name its file",
    },
  );
}

async function configOfBackup(file: string, configFile: string): Promise<Config> {
  // That configuration names the real head's state directory, which may be on the lab's host.
  if (labOfConfig(configFile) !== undefined)
    throw new AppError(
      "not-found",
      `${configFile} does not exist, and a lab cannot use the configuration of a backup`,
      { hint: "create the lab again, then restore" },
    );
  const backup = await inspectBackup(file);
  if (backup.state !== "ok") throw unusableBackup(backup);
  const configuration = readHeadFiles(file).files.find(({ place }) => place === "configuration")?.content;
  if (configuration !== undefined)
    return parseConfig(decodeYaml(Buffer.from(configuration), configFile), configFile);
  throw new AppError(
    "not-found",
    `${configFile} does not exist, and the backup ${file} contains no configuration`,
    {
      hint: "copy the configuration of the old head there, or run provision init with the old head's network values; then restore again",
    },
  );
}

/** The backup of a test head must not turn another machine into one. */
function unmarked(file: FilePlan["missing"][number]): FilePlan["missing"][number] {
  if (file.place !== "configuration" || file.content === undefined) return file;
  // Latin-1 keeps every byte as it is.
  return {
    ...file,
    content: Buffer.from(withoutTestMark(Buffer.from(file.content).toString("latin1")), "latin1"),
  };
}

/** Returns the directory with the backup's versions of the files that differ, and the dump of Slurm's accounting, if they were written. */
function writeFiles(
  config: Config,
  backup: string,
  plan: FilePlan,
  recipes: readonly MissingRecipes[],
  created: readonly string[],
): { copies: string | undefined; dump: string | undefined } {
  try {
    restoreModes(plan, created);
    const dump = restoreDump(backup, config.stateDirectory, false);
    createMissing({ ...plan, missing: plan.missing.map(unmarked) }, () => {
      markInitialized(config.file);
      mkdirSync(config.imageStore, { recursive: true });
      if (
        config.sharedDirectory !== undefined &&
        mkdirSync(config.sharedDirectory, { recursive: true }) !== undefined
      )
        chmodSync(config.sharedDirectory, 0o1777);
    });
    for (const each of recipes) restoreRecipes(each);
    return { copies: setAside(plan, config.stateDirectory, Date.now()), dump };
  } catch (error) {
    throw new AppError(
      "environment",
      `the database was restored, but not all other files: ${messageOf(error)}`,
      { hint: "fix the cause and restore again", cause: error },
    );
  }
}
