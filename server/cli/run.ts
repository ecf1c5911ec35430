import { userInfo } from "node:os";
import type { Config } from "../config/config.ts";
import { loadConfig } from "../config/load.ts";
import type { Log } from "../lib/log.ts";
import type { HeadClient } from "./client.ts";
import { chooseConfigFile, labDirectory } from "./config-file.ts";
import { withHead } from "./head.ts";
import { type ColorChoice, createTerminal, type Streams, type Terminal } from "./output/terminal.ts";

/** What the process gives a command; only main.ts takes it from the process. */
export type CliContext = {
  streams: Streams;
  env: Readonly<Record<string, string | undefined>>;
  /** Aborted by Ctrl-C. Asking for it takes Ctrl-C over: whoever does so has to end soon after. */
  interrupt: () => AbortSignal;
  /** Called by what has more to do than to answer: it goes on to its end, and tells how that was, though nobody reads on. */
  finishUnread: () => void;
  setExitStatus: (status: number) => void;
};

/** Flags that commands share; which of them a command has is said in `define.ts`. */
export type SharedOptions = { config?: string; color?: ColorChoice; json?: boolean; dryRun?: boolean };

/** One run of one command. */
export class Run<Options = object> {
  readonly options: Options & SharedOptions;
  readonly terminal: Terminal;
  readonly context: CliContext;
  readonly #command: string;
  #configFile: string | undefined;

  constructor(context: CliContext, options: Options & SharedOptions, command: string) {
    const noColor = (context.env["NO_COLOR"] ?? "") !== "";
    this.context = context;
    this.#command = command;
    this.options = options;
    this.terminal = createTerminal(context.streams, options.color ?? "auto", noColor);
  }

  /** The configuration's file; says so where it is a lab's. */
  configFile(): string {
    if (this.#configFile === undefined) {
      const { file, lab } = chooseConfigFile(this.options.config, this.context.env["PROVISION_CONFIG"]);
      if (lab) this.terminal.err(`provision: using the lab's head (${labDirectory})`);
      this.#configFile = file;
    }
    return this.#configFile;
  }

  config(): Config {
    return loadConfig(this.configFile());
  }

  /** Asks the running head, or the store where no head runs. */
  head<T>(ask: (head: HeadClient) => Promise<T>): Promise<T> {
    const config = this.config();
    const author = { user: userOf(this.context.env), command: this.#command };
    return withHead(config, { signal: this.context.interrupt(), log: this.log(), author }, ask);
  }

  /** Warnings and errors of parts that a command uses go to standard error, everything only for debugging. */
  log(): Log {
    const write = (level: string) => (fields: object, message: string) => {
      const facts = Object.keys(fields).length === 0 ? "" : ` ${JSON.stringify(fields)}`;
      this.terminal.err(`provision: ${level}: ${message}${facts}`);
    };
    const ignore = (): undefined => undefined;
    const debug = this.context.env["PROVISION_DEBUG"] === "1";
    return {
      debug: debug ? write("debug") : ignore,
      info: debug ? write("info") : ignore,
      warn: write("warning"),
      error: write("error"),
    };
  }

  json(answer: unknown): void {
    this.terminal.out(JSON.stringify(answer, undefined, 2));
  }
}

/** Who is at the keyboard, as far as sudo(8) and the system say. */
function userOf(env: CliContext["env"]): string {
  const name = userInfo().username;
  const sudo = env["SUDO_USER"] ?? "";
  return sudo === "" ? name : `${sudo} (as ${name})`;
}
