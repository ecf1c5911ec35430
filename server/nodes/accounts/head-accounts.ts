import { readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import pLimit from "p-limit";
import { refuseForeignFiles, surveyEntry } from "../../base/os/ownership.ts";
import { accountsCache } from "../../state/store/head-files.ts";
import { type Accounts, noAccounts } from "../../../common/accounts.ts";
import type { Config } from "../../state/config/config.ts";
import { errnoOf, messageOf, orUndefined } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { fileVersion } from "../../base/os/file-version.ts";
import { replaceWithAsync } from "../../base/os/files.ts";
import { every, type Loop } from "../../base/os/every.ts";
import { AccessChecks } from "./access-checks.ts";
import { DeniedUsers } from "./denied-users.ts";
import { HeadIdRanges } from "./head-id-ranges.ts";
import { cachedHomeOwners } from "./home-owners.ts";
import { describeOmission, type Omission, leftOut } from "./left-out.ts";
import { type Database, localAccountFiles, nssService, nsswitchFile, servicesOf } from "./nss.ts";
import { directoryOwners } from "./query.ts";
import { emptyService, readService, type ServiceAccounts } from "./read-service.ts";
import { type AccountRule, candidates, selectAccounts, selectedMembers } from "./select.ts";
import { type ComponentReport, reportOf } from "../../state/problems/component-report.ts";
import type { HeadProblem } from "../../state/problems/open-problem.ts";

const tickMs = 250;

/** How long the head's start waits for slow services. Until they respond, their cached accounts are used. */
const startWaitMs = 3000;

/** A service is left alone for this many times the duration of its last query, up to a limit. */
const restFactor = 2;
const maxRestMs = 15_000;

/** A user's access is checked again after this many polls. */
const pollsPerAccessCheck = 15;

/** The most names for one reason, in the status and in the log. */
const maxNames = { status: 20, log: 1000 };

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

/** `removed` names the service's users whom the access check has taken off the nodes. */
type CacheRow = [service: string, accounts: ServiceAccounts, removed?: readonly string[]];

/** Follows the head's accounts. The last good result of each NSS service is cached on disk, and is used while the service fails. */
export class HeadAccounts {
  readonly #rule: AccountRule;
  readonly #pollMs: number;
  readonly #cacheFile: string;
  readonly #log: Log;
  readonly #stopping = new AbortController();
  readonly #homeOwners: () => Promise<readonly number[]>;
  readonly #access: AccessChecks;
  readonly #denied: DeniedUsers;
  readonly #idRanges = new HeadIdRanges();
  #omissions: readonly Omission[] = [];
  #logged = new Set<string>();
  #services = new Map<string, NssState>();
  #nsswitchVersion = "";
  #databases = new Map<string, Database[]>();
  #selected = { accounts: noAccounts, json: "", day: 0 };
  #revision = 0;
  #loop: Loop | undefined;
  readonly #serially = pLimit(1);

  constructor({ accounts, cluster, exports, stateDirectory, statesAccessCheck }: Config, log: Log) {
    this.#rule = {
      ...cluster.users,
      extraUsers: accounts.extraUsers.map(asLatin1),
      extraGroups: accounts.extraGroups.map(asLatin1),
      checkAccess: accounts.checkAccess,
    };
    this.#pollMs = accounts.pollSeconds * 1000;
    const { signal } = this.#stopping;
    const homeRoots = [...new Set(["/home", ...exports.map(({ path }) => path)])];
    this.#homeOwners = cachedHomeOwners({
      scan: () => directoryOwners(homeRoots, signal),
      onError: (error) => {
        if (!signal.aborted) log.warn({ error: messageOf(error) }, "cannot list the home directories");
      },
    });
    this.#access = new AccessChecks(
      this.#pollMs * pollsPerAccessCheck,
      accounts.checkAccess === true,
      signal,
    );
    this.#cacheFile = join(stateDirectory, "accounts.json");
    this.#log = log;
    this.#denied = new DeniedUsers(accounts.checkAccess);
    this.#loadCache(statesAccessCheck === true);
  }

  /** Returns the accounts for nodes: the same object until they change. Undefined if none have been read yet. */
  current(): Accounts | undefined {
    return this.#selected.json === "" ? undefined : this.#selected.accounts;
  }

  /** Returns /etc/subuid and /etc/subgid for nodes. */
  idRangeFiles(): HeadIdRanges["files"] {
    return this.#idRanges.files;
  }

  /** Changes with the results of `current`, `idRangeFiles` and `errors`. */
  revision(): number {
    return this.#revision;
  }

  errors(): string[] {
    return this.#problems().map(({ text }) => text);
  }

  #problems(): HeadProblem[] {
    return [...this.#services].flatMap(([subject, { error }]) =>
      error === undefined
        ? []
        : {
            kind: "account-source",
            subject,
            text: `cannot read the head's account source "${subject}": ${error}`,
          },
    );
  }

  status(): ComponentReport {
    const { users, groups } = this.#selected.accounts;
    const { uidMin, uidMax } = this.#rule;
    const sources = [...this.#services.keys()].join(", ");
    const summary = `users: ${users.length}, groups: ${groups.length} (IDs ${uidMin}-${uidMax}, from ${sources})`;
    const notes = this.#omissions.map((omission) => describeOmission(omission, maxNames.status));
    const { unsafeOwners } = this.#idRanges;
    if (unsafeOwners.length > 0)
      notes.push(
        `subordinate IDs are not copied, because they include an account's ID: ${unsafeOwners.slice(0, maxNames.status).join(", ")}`,
      );
    const unchecked = this.#services.has("sss") ? this.#access.problem() : undefined;
    if (unchecked !== undefined) notes.push(`cannot check for expired and disabled accounts: ${unchecked}`);
    return {
      ...reportOf(summary, [...this.#problems(), ...this.#denied.problems()], notes),
      counters: { users: users.length, groups: groups.length, changes: this.#revision },
    };
  }

  async start(): Promise<void> {
    this.#tick();
    const failure = "cannot check the account sources";
    this.#loop = every({ intervalMs: tickMs, log: this.#log, failure }, () => this.#tick());
    await Promise.race([this.#readings(), sleep(startWaitMs, undefined, { ref: false })]);
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#loop?.stop();
    await this.#readings();
    await this.#serially(() => undefined);
  }

  async #readings(): Promise<void> {
    await Promise.all([...this.#services.values()].flatMap(({ reading }) => reading ?? []));
  }

  #tick(): void {
    this.#followNsswitch();
    if (this.#selected.day !== today()) this.#select();
    if (this.#idRanges.refresh(this.#selected.accounts)) this.#revision += 1;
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
    const result = await this.#query(name, service.accounts ?? emptyService).catch(messageOf);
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

  async #query(name: string, previous: ServiceAccounts): Promise<ServiceAccounts> {
    const { signal } = this.#stopping;
    const service = nssService(name, this.#databases.get(name) ?? ["passwd", "group"], signal);
    const accounts = await readService(service, previous, {
      rule: this.#rule,
      members: selectedMembers(this.#sources(), this.#rule),
      homeOwners: this.#homeOwners,
    });
    if (name !== "sss") return accounts;
    return { ...accounts, users: await this.#access.apply(accounts.users, previous.users) };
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

  #select(): void {
    const sources = this.#sources();
    const day = today();
    const spared = this.#denied.decide(candidates(sources, this.#rule, day), performance.now());
    const accounts = selectAccounts(sources, this.#rule, day, spared);
    const json = sources.length === 0 ? "" : JSON.stringify(accounts);
    this.#selected.day = day;
    this.#setOmissions(leftOut({ sources, rule: this.#rule, copied: accounts, today: day }));
    if (json === this.#selected.json) return;
    this.#selected = { accounts, json, day };
    this.#idRanges.refresh(accounts);
    this.#revision += 1;
  }

  #setOmissions(omissions: readonly Omission[]): void {
    this.#omissions = omissions;
    // A name is not yet missing while a source has not been read.
    if (this.#loop === undefined || this.#sources().length < this.#services.size) return;
    const lines = new Set(omissions.map((omission) => describeOmission(omission, maxNames.log)));
    for (const line of lines.difference(this.#logged))
      this.#log.warn({ finding: line }, "the nodes' accounts differ from the head's");
    this.#logged = lines;
  }

  /** `hadAccessCheck` applies to a cache that does not list the removed users. */
  #loadCache(hadAccessCheck: boolean): void {
    try {
      const cached = JSON.parse(readFileSync(this.#cacheFile, "utf8")) as CacheRow[];
      this.#services = new Map(
        cached.map(([name, accounts]) => [name, { accounts: checked(accounts), dueMs: 0 }]),
      );
      for (const [, { users }, removed] of cached)
        this.#denied.restore(removed ?? (hadAccessCheck ? users.map(({ name }) => name) : []));
      this.#select();
    } catch (error) {
      this.#services = new Map();
      if (errnoOf(error) !== "ENOENT")
        this.#log.warn({ file: this.#cacheFile, error: messageOf(error) }, "ignoring the cache of accounts");
    }
  }

  async #saveCache(): Promise<void> {
    const rows = [...this.#services].flatMap(([name, { accounts }]): CacheRow[] =>
      accounts ? [[name, accounts, name === "sss" ? this.#denied.removed() : []]] : [],
    );
    try {
      refuseForeignFiles(surveyEntry(this.#cacheFile, accountsCache).foreign);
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

/** Converts a name from the configuration to the encoding of account data. */
function asLatin1(name: string): string {
  return Buffer.from(name).toString("latin1");
}

function localVersion(): string {
  return localAccountFiles.map(fileVersion).join(" ");
}

function today(): number {
  return Math.floor(Date.now() / dayMs);
}
