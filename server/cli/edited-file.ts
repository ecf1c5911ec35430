import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { escapeControls } from "../../common/escape-controls.ts";
import { decodeYaml } from "../base/lib/decode-yaml.ts";
import { AppError, formatError, messageOf } from "../base/lib/errors.ts";
import { interruptedStatus } from "./output/errors.ts";
import type { CliContext } from "./run.ts";

/** Begins the lines with which the command reports errors at the top of the file. */
const noticeMark = "#! ";

/** A file that the user edits. Its original text is stored beside it, so that a later command can resume the edit. */
export class EditedFile {
  readonly path: string;
  readonly original: string;

  private constructor(path: string, original: string) {
    this.path = path;
    this.original = original;
  }

  /** Creates the file in a directory that only the user can read. */
  static create(
    name: string,
    { text, original }: { text: string; original: string },
    env: CliContext["env"],
  ): EditedFile {
    const path = join(mkdtempSync(join(env["TMPDIR"] || tmpdir(), "provision-edit-")), name);
    writeFileSync(path, text, { mode: 0o600 });
    writeFileSync(`${path}.orig`, original, { mode: 0o600 });
    return new EditedFile(path, original);
  }

  static resume(path: string): EditedFile {
    return new EditedFile(resolve(path), readText(`${path}.orig`));
  }

  /** Returns the text without the notice. */
  read(): string {
    return readText(this.path).replace(new RegExp(`^(?:${noticeMark}.*\r?\n)+`), "");
  }

  /** Puts an error above the text, which moves the lines that it names. */
  showError({ message, errors, hint }: AppError, advice: string): void {
    const ending = hint === undefined ? [advice] : [`try: ${hint}`, advice];
    const height = 1 + errors.length + ending.length;
    const details = errors.map((error) => {
      const line = /:(\d+)(?::\d+)?$/.exec(error.source ?? "")?.[1];
      return `  ${formatError(line === undefined ? error : { ...error, source: `line ${Number(line) + height}` })}`;
    });
    const notice = [message, ...details, ...ending].map((line) => `${noticeMark}${escapeControls(line)}\n`);
    writeFileSync(this.path, notice.join("") + this.read());
  }

  /** Runs the user's editor. As for git, the variable is a shell command, so it may have arguments. */
  async edit(env: CliContext["env"], isInteractive: boolean): Promise<void> {
    const editor = env["VISUAL"] || env["EDITOR"] || '"$(command -v editor || echo vi)"';
    const child = spawn("/bin/sh", ["-c", `trap : INT; ${editor} "$@"`, "sh", this.path], {
      stdio: "inherit",
      env: { ...process.env, ...env },
    });
    const exited = once(child, "exit") as Promise<[status: number | null, signal: string | null]>;
    const [status, signal] = await (isInteractive ? withoutInterrupts(exited) : exited);
    if (status === 0) return;
    if (isInteractive && status === interruptedStatus) process.emit("SIGINT");
    throw new AppError(
      "environment",
      `the editor ended with ${signal ?? `status ${status}`}; nothing was changed`,
      {
        hint: "set VISUAL or EDITOR to the command of your editor",
      },
    );
  }

  remove(): void {
    for (const each of [this.path, `${this.path}.orig`]) rmSync(each, { force: true });
    if (!/\/provision-edit-\w+$/.test(dirname(this.path))) return;
    try {
      rmdirSync(dirname(this.path));
    } catch {
      // The user may have saved other files there.
    }
  }
}

/** Leaves SIGINT to the editor, because some use it for a key of their own, as Emacs does for Ctrl-G. */
async function withoutInterrupts<T>(work: Promise<T>): Promise<T> {
  const listeners = process.listeners("SIGINT");
  const ignore = (): undefined => undefined;
  process.on("SIGINT", ignore);
  for (const listener of listeners) process.off("SIGINT", listener);
  try {
    return await work;
  } finally {
    for (const listener of listeners) process.on("SIGINT", listener);
    process.off("SIGINT", ignore);
  }
}

function readText(path: string): string {
  try {
    return decodeYaml(readFileSync(path), path);
  } catch (error) {
    if (error instanceof AppError) throw error;
    throw new AppError("invalid", `cannot read ${path}: ${messageOf(error)}`, { cause: error });
  }
}
