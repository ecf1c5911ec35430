import { type Command, Option } from "commander";
import { existsSync } from "node:fs";
import { defaultConfigFile } from "../../../state/config/load.ts";
import { createImageCatalog } from "../../../nodes/image/versions.ts";
import type { LabContext } from "../../../testbed/lab/lab.ts";
import { renameFields } from "../../../base/lib/rename-fields.ts";
import { act, type CommandKind, type CommandText } from "../../define.ts";
import { sandboxHead } from "../../sandbox-head.ts";
import { createLabReport } from "./lab-report.ts";
import type { Run, CliContext } from "../../run.ts";

const defaultStore = "/var/lib/provision/images";

/** What every command of the lab takes. */
export type LabOptions = { name: string };

/** Returns the dependencies that the lab functions need from the CLI. */
export function labContext(run: Run): LabContext {
  const { context, terminal } = run;
  const signal = context.interrupt();
  return {
    searchPath: context.env["PATH"] ?? "",
    signal,
    connectHead: (socket) => sandboxHead(socket, signal),
    findImage: (store, reference, architecture) => createImageCatalog(store).find(reference, architecture),
    ...createLabReport(terminal),
  };
}

/** Returns the image store of this machine's configuration, or the default one if there is none. */
export function storeOf(run: Run): string {
  const configured = run.options.config !== undefined || existsSync(defaultConfigFile);
  return configured ? run.config().imageStore : defaultStore;
}

/** `--name` */
export function labName(): Option {
  return new Option(
    "--name <lab>",
    "name of the lab, for running several side by side (default: the unnamed lab)",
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
