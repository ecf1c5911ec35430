import pLimit from "p-limit";
import type { Config } from "../../state/config/config.ts";
import { findAll } from "../../nodes/image/versions.ts";
import { messageOf } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { hostArchitecture, type ImageArchitecture } from "../../state/model/image-architecture.ts";
import type { ImageCatalog } from "../../state/model/image.ts";
import { execa } from "../../base/os/execa.ts";
import { provisionCommand } from "../../paths.ts";
import { type CronSchedule, scheduleCron } from "./cron.ts";
import type { ActionUseCases } from "../use-cases/actions.ts";

/** One build, to its end; rejects with what went wrong. Aborted: it is ended, and leaves nothing. */
export type BuildImage = (
  name: string,
  tag: string,
  signal: AbortSignal,
  architecture: ImageArchitecture,
) => Promise<void>;

/** The name under which the history records scheduled work. */
const scheduleUser = "schedule";

export type ImageSchedulesDeps = {
  config: Pick<Config, "images">;
  actions: Pick<ActionUseCases, "run">;
  catalog: Pick<ImageCatalog, "find">;
  build: BuildImage;
  log: Log;
  /** Replaced in tests. */
  schedule?: typeof scheduleCron;
};

/**
 * Rebuilds images on their schedules, one at a time because the store allows only one build. The tag moves only after a
 * successful build, so after a failure nodes keep booting the previous version.
 */
export function createImageSchedules(deps: ImageSchedulesDeps): {
  start: () => Promise<void>;
  stop: () => Promise<void>;
} {
  const { config, log } = deps;
  const begin = deps.schedule ?? scheduleCron;
  const end = new AbortController();
  let tasks: CronSchedule[] = [];
  const serially = pLimit(1);
  const rebuildFor = async (
    image: string,
    { tag, keep }: Config["images"][string],
    architecture: ImageArchitecture,
  ): Promise<void> => {
    if (end.signal.aborted) return;
    try {
      log.info({ image, tag, architecture }, "starting a scheduled image build");
      await deps.build(image, tag, end.signal, architecture);
      await deps.actions.run(
        "POST /api/v1/images/collect",
        { name: image, keep },
        { user: scheduleUser, command: "collect-images" },
      );
    } catch (error) {
      if (end.signal.aborted) return;
      log.error(
        { image, architecture, error: messageOf(error) },
        "the scheduled image build failed; nodes continue to boot the previous version",
      );
    }
  };
  const rebuild = async (image: string, settings: Config["images"][string]): Promise<void> => {
    for (const architecture of architecturesOf(deps.catalog, image, settings.tag))
      await rebuildFor(image, settings, architecture);
  };
  return {
    start: async () => {
      tasks = Object.entries(config.images).map(([image, settings]) =>
        begin(settings.schedule, () => serially(rebuild, image, settings)),
      );
    },
    stop: async () => {
      end.abort();
      for (const task of tasks) task.destroy();
      await serially(() => undefined);
    },
  };
}

/** Returns the architectures of the tag and of `current`, so that a promotion of the tag leaves none behind. */
function architecturesOf(
  catalog: Pick<ImageCatalog, "find">,
  name: string,
  tag: string,
): ImageArchitecture[] {
  const found = [name, `${name}:${tag}`].flatMap((reference) => findAll(catalog, reference));
  return found.length === 0
    ? [hostArchitecture]
    : [...new Set(found.map(({ architecture }) => architecture))];
}

/** Returns a builder that runs the CLI in a child process at the lowest priority, so that the head stays responsive. */
export function buildByCommand({ file }: Pick<Config, "file">): BuildImage {
  return async (name, tag, signal, architecture) => {
    const words = [
      provisionCommand,
      "build-image",
      name,
      "--force",
      "--tag",
      tag,
      "--architecture",
      architecture,
      "--config",
      file,
    ];
    const result = await execa("nice", ["-n", "19", ...words], {
      env: { SUDO_USER: scheduleUser },
      reject: false,
      stdin: "ignore",
      all: true,
      cancelSignal: signal,
      // It takes what it has begun away when it is asked to end.
      forceKillAfterDelay: 30_000,
    });
    if (result.failed) {
      throw new Error(result.all.trim().split("\n").slice(-3).join("; ") || result.shortMessage);
    }
  };
}
