import pLimit from "p-limit";
import type { Config } from "../../state/config/config.ts";
import { findAll, manifestOf } from "../../nodes/image/versions.ts";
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
  update: boolean,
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
    { tag, keep, update = false }: Config["images"][string],
    architecture: ImageArchitecture,
  ): Promise<void> => {
    if (end.signal.aborted) return;
    try {
      log.info({ image, tag, architecture }, "starting a scheduled image build");
      await deps.build(image, tag, end.signal, architecture, update);
      for (const name of update ? namesWithBases(deps.catalog, `${image}:${tag}`, architecture) : [image])
        await deps.actions.run(
          "POST /api/v1/images/collect",
          { name, keep: config.images[name]?.keep ?? keep },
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

/** Returns the names of an image and of its bases. Each update adds a version to all of them. */
function namesWithBases(
  catalog: Pick<ImageCatalog, "find">,
  reference: string,
  architecture: ImageArchitecture,
): Set<string> {
  const names = new Set<string>();
  // The loop also visits the references that it adds.
  const references = new Set([reference]);
  for (const each of references) {
    const image = catalog.find(each, architecture);
    if (image === undefined) break;
    names.add(image.name);
    references.add(manifestOf(image)?.base?.reference ?? each);
  }
  return names;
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
  return async (name, tag, signal, architecture, update) => {
    const words = [
      provisionCommand,
      "build-image",
      name,
      update ? "--update" : "--force",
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
