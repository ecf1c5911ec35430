import { type Command, Option } from "commander";
import { existsSync } from "node:fs";
import { defaultConfigFile } from "../../../config/load.ts";
import { createImageCatalog } from "../../../image/versions.ts";
import type { LabContext } from "../../../lab/lab.ts";
import { renameFields } from "../../../lib/rename-fields.ts";
import { act, type CommandKind, type CommandText } from "../../define.ts";
import { sandboxHead } from "../../sandbox-head.ts";
import { createLabReport } from "./lab-report.ts";
import type { Run, CliContext } from "../../run.ts";

const defaultStore = "/var/lib/provision/images";

/** What every command of the lab takes. */
export type LabOptions = { name: string };

/** What a lab takes from this process. */
export function labContext(run: Run): LabContext {
  const { context, terminal } = run;
  const signal = context.interrupt();
  return {
    searchPath: context.env["PATH"] ?? "",
    signal,
    connectHead: (socket) => sandboxHead(socket, signal),
    findImage: (store, reference) => createImageCatalog(store).find(reference),
    ...createLabReport(terminal),
  };
}

/** The image store of this machine's head, where it has one. */
export function storeOf(run: Run): string {
  const told = run.options.config !== undefined || existsSync(defaultConfigFile);
  return told ? run.config().imageStore : defaultStore;
}

/** `--name` */
export function labName(): Option {
  return new Option(
    "--name <lab>",
    "which lab, where there are several (default: the one without a name)",
  ).default("");
}

/** Like `act`, and reports an invalid lab name under its flag. */
export function actOnLab<Options extends LabOptions>(
  command: Command,
  text: CommandText,
  kind: CommandKind,
  context: CliContext,
  handler: (run: Run<Options>, ...args: string[]) => Promise<number | void>,
): void {
  act<Options>(command, text, kind, context, (run, ...args) =>
    renameFields({ labName: "--name" }, () => handler(run, ...args)),
  );
}
