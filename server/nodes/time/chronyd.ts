import { hostname } from "node:os";
import { AppError } from "../../base/lib/errors.ts";
import { shellQuoted } from "../../base/lib/shell-quote.ts";
import { execa } from "../../base/os/execa.ts";
import { findProgram, run } from "../../base/os/processes.ts";
import type { Launch } from "../../base/os/program.ts";
import { hostArchitecture } from "../../state/model/image-architecture.ts";
import type { ImageVersion } from "../../state/model/image.ts";
import { resolveInside } from "../image/foreign-tree.ts";
import { type Sandbox, sandboxed, sandboxedDaemon } from "../image/sandbox.ts";

/** The head's own chronyd, or that of an image. Debian's package would replace the head's time daemon, so it is never required. */
export type Chronyd = { file: string } | { image: ImageVersion };

const inImage = "/usr/sbin/chronyd";

export const noChronyd = {
  message: `neither the head nor an image for ${hostArchitecture} has chronyd`,
  hint: "provision build-image debian-13",
};

export function findChronyd(searchPath: string, images: readonly ImageVersion[]): Chronyd | undefined {
  const file = findProgram("chronyd", searchPath);
  if (file !== undefined) return { file };
  const image = chronydImage(images);
  return image && { image };
}

/** @throws AppError("environment") if there is no chronyd */
export function requireChronyd(searchPath: string, images: readonly ImageVersion[]): Chronyd {
  const found = findChronyd(searchPath, images);
  if (found === undefined) throw new AppError("environment", noChronyd.message, { hint: noChronyd.hint });
  return found;
}

/** Returns the newest image with a chronyd that this machine can run. Current versions come first, because others may be on trial. */
export function chronydImage(images: readonly ImageVersion[]): ImageVersion | undefined {
  return images
    .filter(({ architecture }) => architecture === hostArchitecture)
    .toSorted(
      (left, right) => Number(right.current) - Number(left.current) || right.builtAtMs - left.builtAtMs,
    )
    .find(({ root }) => resolveInside(root, inImage) !== undefined);
}

/** Returns the end of a status line, which names the image. It is empty for the head's own program. */
export function originOf(chronyd: Chronyd): string {
  return "image" in chronyd ? `, from the image ${chronyd.image.name}@${chronyd.image.version}` : "";
}

/** Returns how to start chronyd as a daemon. In a sandbox, it has the head's network and no right to set the clock. */
export function launchChronyd(chronyd: Chronyd, args: readonly string[], searchPath: string): Launch {
  if ("file" in chronyd) return { file: chronyd.file, args };
  const script = `exec ${[inImage, ...args].map(shellQuoted).join(" ")}`;
  return sandboxedDaemon(searchPath, sandboxOf(chronyd.image), script);
}

/** Rejects if this machine cannot run the program, or cannot create its sandbox. */
export async function tryChronyd(chronyd: Chronyd, searchPath: string): Promise<unknown> {
  if ("file" in chronyd) return run([chronyd.file, "--version"]);
  const { file, args, env } = sandboxed(searchPath, sandboxOf(chronyd.image), `${inImage} --version`);
  const { failed, all } = await execa(file, args, {
    env,
    extendEnv: false,
    reject: false,
    all: true,
    stdin: "ignore",
  });
  if (!failed) return undefined;
  const { name, version } = chronyd.image;
  throw new AppError("environment", `cannot run the chronyd of ${name}@${version}: ${all.trim()}`);
}

function sandboxOf({ root }: ImageVersion): Sandbox {
  return { root, hostname: hostname(), mounts: {}, network: true, privilegedPorts: true };
}
