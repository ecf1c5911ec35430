import { fstatSync, writeFileSync } from "node:fs";
import { CommanderError } from "commander";
import { escapeControlsInLines } from "../../common/escape-controls.ts";
import { AppError, errnoOf, messageOf } from "../base/lib/errors.ts";
import { commandOf, commandsNeeded, loadCommands } from "./command-table.ts";
import { describeError, exitStatusOfError, interruptedStatus } from "./output/problem.ts";
import { createRootCommand } from "./root-command.ts";
import type { CliContext } from "./run.ts";

let interrupt: AbortController | undefined;

/** Ctrl-C once asks the command to clean up and end; twice ends it at once. A terminal's end comes twice by itself: from the shell and the kernel. */
function interruptSignal(): AbortSignal {
  if (interrupt !== undefined) return interrupt.signal;
  const controller = new AbortController();
  interrupt = controller;
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    process.on(signal, () => {
      if (signal === "SIGINT" && controller.signal.aborted) process.exit(interruptedStatus);
      controller.abort(new AppError("unavailable", "interrupted"));
    });
  }
  return controller.signal;
}

let finishesUnread = false;

// `provision events | head`, or a terminal that has been closed: nobody reads on, which is no failure.
for (const stream of [process.stdout, process.stderr]) {
  stream.on("error", (error) => {
    if (errnoOf(error) !== (stream.isTTY ? "EIO" : "EPIPE")) {
      if (stream === process.stdout)
        process.stderr.write(`provision: cannot write the output: ${messageOf(error)}\n`);
      process.exit(1);
    }
    if (!finishesUnread) process.exit(0);
  });
}

// Node's stream for a file ignores a partial write, so a disk that becomes full would cut the output without an error.
if (fstatSync(1).isFile()) {
  process.stdout._write = (chunk: Buffer, _encoding, done) => {
    try {
      writeFileSync(1, chunk);
    } catch (error) {
      return done(error as Error);
    }
    done();
  };
}

function printError(error: unknown, words: readonly string[]): number {
  if (interrupt?.signal.aborted === true) {
    process.stderr.write("provision: interrupted\n");
    return interruptedStatus;
  }
  if (error instanceof CommanderError) {
    if (error.exitCode === 0) return 0; // help and version, which were asked for
    if (error.code === "commander.help") return 2; // no command was given, and the help has been printed
    process.stderr.write(
      escapeControlsInLines(
        `provision: ${error.message.replace(/^error: /, "")}\ntry: ${usageHint(error, words)}\n`,
      ),
    );
    return 2;
  }
  process.stderr.write(`${describeError(error)}\n`);
  if (process.env["PROVISION_DEBUG"] === "1" && error instanceof Error)
    process.stderr.write(escapeControlsInLines(`${error.stack}\n`));
  return exitStatusOfError(error);
}

function usageHint(error: CommanderError, words: readonly string[]): string {
  const command = commandOf(words);
  if (command === undefined || error.code === "commander.unknownCommand") return "provision --help";
  // A shell that finds files named like nodes puts their names in the place of an unquoted range.
  const quotes =
    error.code === "commander.excessArguments" ? "put the node range in single quotes, or see " : "";
  return `${quotes}provision help ${command}`;
}

async function main(words: readonly string[]): Promise<void> {
  const context: CliContext = {
    streams: process,
    env: process.env,
    interrupt: interruptSignal,
    finishUnread: () => {
      finishesUnread = true;
    },
    setExitStatus: (status) => {
      process.exitCode = status;
    },
  };
  const needed = commandsNeeded(words);
  const program =
    needed === "all"
      ? (await import("./program.ts")).createProgram(context)
      : createRootCommand(context, await loadCommands(needed));
  try {
    await program.parseAsync(words, { from: "user" });
  } catch (error) {
    process.exitCode = printError(error, words);
  }
}

await main(process.argv.slice(2));
