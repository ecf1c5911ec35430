import { monotonicClock } from "../../../base/lib/clock.ts";
import { messageOf } from "../../../base/lib/errors.ts";
import type { Log } from "../../../base/lib/log.ts";
import type { ImageVersion } from "../../../state/model/image.ts";
import { recordAction } from "../../local-action.ts";
import { createProgressReport } from "../../output/progress.ts";
import type { Run } from "../../run.ts";

type Report = ReturnType<typeof createProgressReport>;

type Controls = { onProgress: Report["update"]; signal: AbortSignal; log: Log };

/** Runs a build with the usual umask. A stricter one would hide the image's new files and directories from the users of its nodes. */
export async function withImageUmask<Result>(build: () => Promise<Result>): Promise<Result> {
  const mask = process.umask(0o022);
  try {
    return await build();
  } finally {
    process.umask(mask);
  }
}

/**
 * Runs `work`, which adds a version to an image store, shows its progress, and records the outcome in the history. An error
 * before the first progress report means that the request was refused, so it is not recorded.
 */
export async function createVersion<
  Result extends { version: ImageVersion | undefined; bases?: readonly ImageVersion[] },
>(
  run: Run,
  { verb, name, tag, store }: { verb: string; name: string; tag: string | undefined; store: string },
  work: (controls: Controls) => Promise<Result>,
  report: Report = createProgressReport(run.terminal, monotonicClock),
): Promise<Result> {
  let hasStarted = false;
  const onProgress: Controls["onProgress"] = (progress) => {
    hasStarted = true;
    report.update(progress);
  };
  const timer = setInterval(report.tick, 1000);
  const result = await withImageUmask(() =>
    work({ onProgress, signal: run.context.interrupt(), log: run.log() }),
  )
    .finally(() => {
      clearInterval(timer);
      report.end();
    })
    .catch(async (error: unknown) => {
      // Further lines can quote the output of a build, which viewers must not see.
      const reason = messageOf(error).replace(/:?\n.*/s, "");
      if (hasStarted) await recordAction(run, { summary: `${verb} ${name}`, error: reason }, store);
      throw error;
    });
  const taggedBases = (result.bases ?? []).filter(({ tags }) => tags.length > 0);
  for (const version of taggedBases.concat(result.version ?? []))
    await recordAction(
      run,
      {
        summary: `${verb} ${version.name}@${version.version}${tag === undefined ? "" : ` and tag it ${tag}`}`,
      },
      store,
    );
  return result;
}
