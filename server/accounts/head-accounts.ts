import { readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import pLimit from "p-limit";
import { type Accounts, noAccounts } from "../../common/accounts.ts";
import type { Config } from "../config/config.ts";
import { errnoOf, messageOf, orUndefined } from "../lib/errors.ts";
import type { Log } from "../lib/log.ts";
import type { ComponentStatus } from "../model/responses/head.ts";
import { fileVersion } from "../os/file-version.ts";
import { replaceWithAsync } from "../os/files.ts";
import { type Database, localAccountFiles, nssService, nsswitchFile, servicesOf } from "./nss.ts";
import { emptyService, readService, type ServiceAccounts } from "./read-service.ts";
import { type AccountRule, selectAccounts } from "./select.ts";

const tickMs = 250;

/** How long the head's start waits for slow services. Until they respond, their cached accounts are used. */
const startWaitMs = 3000;

/** A service is left alone for this many times the duration of its last query, up to a limit. */
const restFactor = 2;
const maxRestMs = 15_000;

const dayMs = 86_400_000;

/** `accounts` is undefined until the service has been read successfully, now or before a restart. */
type NssState = {
  accounts?: ServiceAccounts;
  json?: string;
  error?: string | undefined;
  dueMs: number;
  /** For `files`: the version of its files when they were last read. */
  version?: string;
  reading?: Promise<void> | undefined;
};

/** Follows the head's accounts. The last good result of each NSS service is cached on disk, and is used while the service fails. */
export class HeadAccounts {
  readonly #rule: AccountRule;
  readonly #pollMs: number;
  readonly #cacheFile: string;
  readonly #log: Log;
  readonly #stopping = new AbortController();
  #services = new Map<string, NssState>();
  #nsswitchVersion = "";
  #databases = new Map<string, Database[]>();
  #selected = { accounts: noAccounts, json: "", day: 0 };
  #revision = 0;
  #timer: NodeJS.Timeout | undefined;
  readonly #serially = pLimit(1);

  constructor({ accounts, cluster, stateDirectory }: Config, log: Log) {
    this.#rule = { ...cluster.users, extraUsers: accounts.extraUsers, extraGroups: accounts.extraGroups };
    this.#pollMs = accounts.pollSeconds * 1000;
    this.#cacheFile = join(stateDirectory, "accounts.json");
    this.#log = log;
    this.#loadCache();
  }

  /** Returns the accounts for nodes: the same object until they change. Undefined if none have been read yet. */
  current(): Accounts | undefined {
    return this.#selected.json === "" ? undefined : this.#selected.accounts;
  }

  /** Changes with the results of `current` and `errors`. */
  revision(): number {
    return this.#revision;
  }

  errors(): string[] {
    return [...this.#services].flatMap(([name, { error }]) =>
      error === undefined ? [] : [`cannot read the head's account source "${name}": ${error}`],
    );
  }

  status(): Pick<ComponentStatus, "state" | "detail" | "counters"> {
    const { users, groups } = this.#selected.accounts;
    const errors = this.errors();
    const { uidMin, uidMax } = this.#rule;
    const sources = [...this.#services.keys()].join(", ");
    const summary = `users: ${users.length}, groups: ${groups.length} (IDs ${uidMin}-${uidMax}, from ${sources})`;
    return {
      state: errors.length === 0 ? "running" : "degraded",
      detail: [summary, ...errors, ...this.#notFound()].join("; "),
      counters: { users: users.length, groups: groups.length, changes: this.#revision },
    };
  }

  async start(): Promise<void> {
    this.#tick();
    this.#timer = setInterval(() => this.#tick(), tickMs);
    await Promise.race([this.#readings(), sleep(startWaitMs, undefined, { ref: false })]);
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer);
    this.#stopping.abort();
    await this.#readings();
    await this.#serially(() => undefined);
  }

  async #readings(): Promise<void> {
    await Promise.all([...this.#services.values()].flatMap(({ reading }) => reading ?? []));
  }

  #tick(): void {
    this.#followNsswitch();
    if (this.#selected.day !== today()) this.#select();
    for (const [name, service] of this.#services) {
      const version = name === "files" ? localVersion() : "";
      const isPolled = name !== "files" || service.error !== undefined;
      const isDue = service.version !== version || (isPolled && performance.now() >= service.dueMs);
      if (isDue && service.reading === undefined)
        service.reading = this.#read(name, service, version).finally(() => (service.reading = undefined));
    }
  }

  #followNsswitch(): void {
    const version = fileVersion(nsswitchFile);
    if (version === this.#nsswitchVersion) return;
    this.#nsswitchVersion = version;
    this.#databases = orUndefined(() => servicesOf(readFileSync(nsswitchFile, "latin1"))) ?? new Map();
    // An empty or missing file does not remove the accounts of a directory service.
    const names =
      this.#databases.size > 0 ? [...this.#databases.keys()] : ["files", ...this.#services.keys()];
    this.#services = new Map(names.map((name) => [name, this.#services.get(name) ?? { dueMs: 0 }]));
    this.#revision += 1;
    this.#select();
  }

  async #read(name: string, service: NssState, version: string): Promise<void> {
    const startedMs = performance.now();
    const { signal } = this.#stopping;
    const wanted = { rule: this.#rule, members: this.#extraMembers() };
    const result = await readService(
      nssService(name, this.#databases.get(name) ?? ["passwd", "group"], signal),
      service.accounts ?? emptyService,
      wanted,
    ).catch(messageOf);
    // Files that changed meanwhile may have been read half-written.
    if (signal.aborted || (name === "files" && version !== localVersion())) return;
    service.version = version;
    const restMs = Math.min((performance.now() - startedMs) * restFactor, maxRestMs);
    service.dueMs = Math.max(startedMs + this.#pollMs, performance.now() + restMs);
    this.#setError(name, service, typeof result === "string" ? result : undefined);
    if (typeof result === "string") return;
    const json = JSON.stringify(result);
    if (json === service.json) return;
    Object.assign(service, { accounts: result, json });
    this.#select();
    void this.#serially(() => this.#saveCache());
  }

  #setError(name: string, service: NssState, error: string | undefined): void {
    if (error === service.error) return;
    service.error = error;
    this.#revision += 1;
    if (error === undefined) this.#log.info({ source: name }, "the account source works again");
    else
      this.#log.warn({ source: name, error }, "cannot read an account source; nodes keep its last accounts");
  }

  #sources(): ServiceAccounts[] {
    return [...this.#services.values()].flatMap(({ accounts }) => accounts ?? []);
  }

  /** A local group can have members from a directory service. */
  #extraMembers(): string[] {
    return this.#sources()
      .flatMap(({ groups }) => groups)
      .flatMap(({ name, members }) => (this.#rule.extraGroups.includes(name) ? members : []));
  }

  #notFound(): string[] {
    const { users, groups } = this.#selected.accounts;
    const names = [
      ...this.#rule.extraUsers.filter((extra) => !users.some(({ name }) => name === extra)),
      ...this.#rule.extraGroups.filter((extra) => !groups.some(({ name }) => name === extra)),
    ];
    return names.length === 0 ? [] : [`not found: ${names.join(", ")}`];
  }

  #select(): void {
    const sources = this.#sources();
    const day = today();
    const accounts = selectAccounts(sources, this.#rule, day);
    const json = sources.length === 0 ? "" : JSON.stringify(accounts);
    this.#selected.day = day;
    if (json === this.#selected.json) return;
    this.#selected = { accounts, json, day };
    this.#revision += 1;
  }

  #loadCache(): void {
    try {
      const cached = JSON.parse(readFileSync(this.#cacheFile, "utf8")) as [string, ServiceAccounts][];
      this.#services = new Map(
        cached.map(([name, accounts]) => [name, { accounts: checked(accounts), dueMs: 0 }]),
      );
      this.#select();
    } catch (error) {
      this.#services = new Map();
      if (errnoOf(error) !== "ENOENT")
        this.#log.warn({ file: this.#cacheFile, error: messageOf(error) }, "ignoring the cache of accounts");
    }
  }

  async #saveCache(): Promise<void> {
    const rows = [...this.#services].flatMap(([name, { accounts }]) => (accounts ? [[name, accounts]] : []));
    try {
      const write = (draft: string): Promise<void> => writeFile(draft, JSON.stringify(rows), { mode: 0o600 });
      await replaceWithAsync(this.#cacheFile, write, `${this.#cacheFile}.new`);
    } catch (error) {
      this.#log.warn({ file: this.#cacheFile, error: messageOf(error) }, "cannot save the cache of accounts");
    }
  }
}

function checked(accounts: ServiceAccounts): ServiceAccounts {
  const { users, groups, listed } = accounts;
  if (![users, groups, listed.passwd, listed.group].every(Array.isArray)) throw new Error("unknown format");
  return accounts;
}

function localVersion(): string {
  return localAccountFiles.map(fileVersion).join(" ");
}

function today(): number {
  return Math.floor(Date.now() / dayMs);
}
