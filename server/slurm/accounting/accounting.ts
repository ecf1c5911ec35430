import { messageOf } from "../../lib/errors.ts";
import { hostArchitecture } from "../../model/image-architecture.ts";
import type { SlurmSetup } from "../../model/slurm.ts";
import { readOrEmpty } from "../../os/files.ts";
import { Supervisor } from "../../os/supervisor.ts";
import { type MariadbDeps, mariadbProgram, writeDump } from "./mariadb.ts";
import { type SlurmdbdInput, slurmdbdProgram } from "./slurmdbd.ts";

const lacksPackages = `no image of the Slurm nodes has MariaDB and the controller's release of slurmdbd for ${hostArchitecture}; run provision slurm enable again`;

/** Runs MariaDB and slurmdbd while accounting is enabled. */
export class Accounting {
  readonly #deps: MariadbDeps;
  readonly #mariadb: Supervisor<string>;
  readonly #slurmdbd: Supervisor<SlurmdbdInput>;
  /** The root of the image that MariaDB was given. */
  #root: string | undefined;
  /** The input that slurmdbd was given, as JSON. */
  #slurmdbdInput: string | undefined;
  #lacksPackages = false;
  #dump: { done: Promise<void>; cancel: AbortController } | undefined;
  /** The latest stop. A start waits for it, and the controller's loop waits for neither. */
  #stopped: Promise<void> = Promise.resolve();

  constructor(deps: MariadbDeps & { address: string }) {
    this.#deps = deps;
    this.#mariadb = new Supervisor(mariadbProgram(deps), deps.log);
    this.#slurmdbd = new Supervisor(slurmdbdProgram(deps), deps.log);
  }

  /** Starts, restarts or stops the programs in the background. `root` is that of the image that has them. Call it repeatedly. */
  apply({ accounting = false, mungeKey }: SlurmSetup, root: string | undefined): void {
    this.#lacksPackages = accounting && root === undefined;
    const wantedRoot = accounting ? root : undefined;
    if (wantedRoot !== this.#root) {
      void this.stop();
      this.#root = wantedRoot;
      if (wantedRoot !== undefined)
        this.#afterStop(() => this.#root === wantedRoot && this.#mariadb.apply(wantedRoot));
      return;
    }
    // Without its database, slurmdbd accepts connections and then fails them. The controller handles its absence better.
    const input =
      wantedRoot !== undefined && this.#mariadb.status().state === "running"
        ? { root: wantedRoot, mungeKey, site: readOrEmpty(this.#deps.layout.accounting.siteConf) }
        : undefined;
    const text = input && JSON.stringify(input);
    if (text === this.#slurmdbdInput) return;
    this.#slurmdbdInput = text;
    if (input === undefined) this.#stopped = this.#stopped.then(() => this.#slurmdbd.stop());
    else this.#afterStop(() => this.#slurmdbdInput === text && this.#slurmdbd.apply(input));
  }

  /** Returns true if slurmdbd responds. */
  isUp(): boolean {
    return this.status().running;
  }

  status(): { running: boolean; detail: string } {
    if (this.#lacksPackages) return { running: false, detail: lacksPackages };
    const programs = { MariaDB: this.#mariadb.status(), slurmdbd: this.#slurmdbd.status() };
    for (const [name, { state, message }] of Object.entries(programs))
      if (state !== "running") return { running: false, detail: message ?? `${name} is starting` };
    return {
      running: true,
      detail: `slurmdbd and MariaDB, with the database in ${this.#deps.layout.accounting.database}`,
    };
  }

  /** Dumps the database for a backup. Calls during a dump share it. @throws if the database is not running, or the dump fails */
  async dump(): Promise<void> {
    const root = this.#root;
    if (root === undefined || this.#mariadb.status().state !== "running")
      throw new Error("MariaDB is not running");
    if (this.#dump === undefined) {
      const cancel = new AbortController();
      const done = writeDump(this.#deps, root, cancel.signal).finally(() => (this.#dump = undefined));
      this.#dump = { done, cancel };
    }
    await this.#dump.done;
  }

  /** Stops the programs, and keeps the database. */
  stop(): Promise<void> {
    if (this.#root === undefined) return this.#stopped;
    this.#root = undefined;
    this.#slurmdbdInput = undefined;
    const dump = this.#dump;
    dump?.cancel.abort();
    this.#stopped = this.#stopped.then(async () => {
      await dump?.done.catch(() => undefined);
      await this.#slurmdbd.stop();
      await this.#mariadb.stop();
    });
    return this.#stopped;
  }

  /** A start that fails is retried by its supervisor, whose status shows the error. */
  #afterStop(start: () => Promise<void> | false): void {
    this.#stopped
      .then(start)
      .catch((error: unknown) =>
        this.#deps.log.debug({ error: messageOf(error) }, "accounting has not started"),
      );
  }
}
