import { existsSync } from "node:fs";
import { resolve } from "node:path";
import type { Command } from "commander";
import { AppError, messageOf } from "../../../base/lib/errors.ts";
import { requireDirectory } from "../../../nodes/image/mirrors/locations.ts";
import { loadConfig } from "../../../state/config/load.ts";
import {
  archiveNames,
  expectedMirror,
  expectedRegistryMirror,
  isLocalMirror,
  isRegistryHost,
  type Mirrors,
  parseMirror,
  parseRegistryMirror,
} from "../../../state/model/mirrors.ts";
import { collect } from "../../define.ts";
import { usageError } from "../../output/errors.ts";
import type { Run } from "../../run.ts";
import { siteConfigFile } from "./image-store.ts";

export type MirrorFlag = { mirror?: readonly string[] };

export function addMirrorFlag(command: Command): Command {
  return command.option(
    "--mirror <[name=]location>",
    `download from this URL or directory instead of the image's distribution, or instead of NAME: ${archiveNames.join(", ")}, or a registry such as docker.io; repeatable (default: mirrors in the configuration)`,
    collect,
  );
}

/** Returns the configured mirrors, with those of --mirror in their place. */
export function mirrorSettings(run: Run<MirrorFlag>): Mirrors {
  let mirrors = configured(run);
  for (const value of run.options.mirror ?? []) {
    const [, name, text = ""] = /^(?:([\w.:-]+)=)?(.*)$/s.exec(value) ?? [];
    if (name !== undefined && isRegistryHost(name)) {
      const location = locationOf(text, parseRegistryMirror, expectedRegistryMirror);
      mirrors = { ...mirrors, registries: { ...mirrors.registries, [name]: location } };
    } else {
      const key = name === undefined ? "distribution" : archiveOf(name);
      mirrors = { ...mirrors, [key]: locationOf(text, parseMirror, expectedMirror) };
    }
  }
  return mirrors;
}

/** @throws AppError if the configuration cannot be loaded, because the build would then download from servers that the site may avoid */
function configured(run: Run<MirrorFlag>): Mirrors {
  const file = siteConfigFile(run);
  try {
    return existsSync(file) ? loadConfig(file).mirrors : {};
  } catch (error) {
    const message = `cannot read the configured mirrors: ${messageOf(error)}`;
    if (run.options.mirror === undefined && run.options.dryRun !== true)
      throw new AppError("environment", message, { hint: `correct ${file}, or name a mirror with --mirror` });
    run.terminal.err(`provision: warning: ${message}`);
    return {};
  }
}

function archiveOf(name: string): string {
  const found = archiveNames.find((each) => each.toLowerCase() === name.toLowerCase().replaceAll("-", ""));
  if (found !== undefined) return found;
  throw usageError(
    "--mirror",
    `unknown name ${name}; expected ${archiveNames.join(", ")}, or a registry such as docker.io`,
  );
}

function locationOf(text: string, parse: (text: string) => string | undefined, expected: string): string {
  const location = parse(text.startsWith(".") || existsSync(text) ? resolve(text) : text);
  if (location === undefined) throw usageError("--mirror", `expected ${expected}`);
  if (isLocalMirror(location)) requireDirectory(location);
  return location;
}
