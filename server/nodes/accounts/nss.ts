import { readFileSync } from "node:fs";
import type { User, UserGroup } from "../../../common/accounts.ts";
import { libraryQuery, runQuery } from "./query.ts";

export type HeadUser = User & {
  /** The day, counted from 1970, from which the account is disabled (shadow(5)). */
  expiresDay?: number;
  /** Why the directory does not let the user log in. */
  refusal?: "expired" | "denied";
};
export type Entries = { users: HeadUser[]; groups: UserGroup[] };

/** One source of accounts in nsswitch.conf(5), such as `files` or `sss`. Lookups omit what they do not find. */
export type NssService = {
  /** True if the service reads /etc/passwd, so that its enumeration is complete. */
  isLocal: boolean;
  /** True if the service reports "not found" for whatever it has not cached while its directory is down. */
  hidesOutages: boolean;
  /** Returns the entries that the service enumerates. Like an empty service, an unreachable one returns none. */
  list: () => Promise<Entries>;
  /** Returns the entry for each name. The entry can spell it differently: in another case, or with a domain. */
  users: (names: readonly string[]) => Promise<Map<string, HeadUser>>;
  groups: (names: readonly string[]) => Promise<Map<string, UserGroup>>;
  usersById: (uids: readonly number[]) => Promise<HeadUser[]>;
  groupsById: (gids: readonly number[]) => Promise<UserGroup[]>;
  /** Returns the GIDs of each user's supplementary groups. */
  memberships: (users: readonly string[]) => Promise<Map<string, number[]>>;
  /** Returns why the absence of these entries does not prove that they were deleted, or undefined if it does. */
  doubt: (database: Database, names: readonly string[]) => Promise<string | undefined>;
};

export type Database = "passwd" | "group";

export const nsswitchFile = "/etc/nsswitch.conf";

/** The files of the services `files` and `compat`. */
export const localAccountFiles = ["/etc/passwd", "/etc/group", "/etc/shadow"];

/** Keeps one query within its time limit when the directory client has nothing cached. */
const keysPerQuery = 500;

/** Returns the services for users and groups in order of precedence, each with the databases that use it. */
export function servicesOf(nsswitch: string): Map<string, Database[]> {
  const services = new Map<string, Database[]>();
  for (const [, database, list = ""] of nsswitch.matchAll(/^\s*(passwd|group)\s*:([^#\n]*)/gm))
    for (const name of list.replaceAll(/\[[^\]]*\]/g, " ").match(/[\w-]+/g) ?? [])
      services.set(name, [...(services.get(name) ?? []), database as Database]);
  return services;
}

/** Queries one service with getent(1), so that a slow or crashing NSS module cannot affect the head. */
export function nssService(name: string, databases: readonly Database[], signal: AbortSignal): NssService {
  const isLocal = name === "files" || name === "compat";
  const getent = (database: string, service = name): string[] => ["getent", "-s", service, "--", database];
  const query = async (
    needs: Database,
    command: readonly string[],
    keys: readonly string[],
  ): Promise<string> => {
    let output = "";
    for (let at = 0; at < keys.length && databases.includes(needs); at += keysPerQuery)
      output += await runQuery(command, keys.slice(at, at + keysPerQuery), signal);
    return output;
  };
  const byName = async <T extends Named>(
    database: Database,
    parse: (text: string) => T[],
    names: readonly string[],
  ): Promise<Map<string, T>> => {
    const find = (command: readonly string[], keys: readonly string[]): Promise<[string, T][]> =>
      pairWithKeys(keys, async (some) => parse(await query(database, command, some)));
    // getent takes a key of digits for an ID.
    const { digits = [], words = [] } = Object.groupBy(names, (key) =>
      /^\d+$/.test(key) ? "digits" : "words",
    );
    return new Map([
      ...(await find(getent(database), words)),
      ...(await find([...libraryQuery, database, name], digits)),
    ]);
  };
  const addExpiry = async (users: HeadUser[]): Promise<HeadUser[]> => {
    // SSSD has no shadow database.
    const names = name === "sss" ? [] : users.map((user) => user.name);
    return withExpiry(users, await query("passwd", ["sh", "-c", expiryScript, "sh", name], names));
  };
  return {
    isLocal,
    hidesOutages: name === "sss" || name === "winbind",
    list: async () => {
      const output = await runQuery(["sh", "-c", listScript, "sh", name], [], signal);
      const [passwd = "", group = "", shadow = ""] = output.split("\0");
      return {
        users: databases.includes("passwd") ? withExpiry(parseUsers(passwd), shadow) : [],
        groups: databases.includes("group") ? parseGroups(group) : [],
      };
    },
    users: async (names) => {
      const found = await byName("passwd", parseUsers, names);
      await addExpiry([...found.values()]);
      return found;
    },
    groups: (names) => byName("group", parseGroups, names),
    usersById: async (uids) =>
      addExpiry(parseUsers(await query("passwd", getent("passwd"), uids.map(String)))),
    groupsById: async (gids) => parseGroups(await query("group", getent("group"), gids.map(String))),
    memberships: async (users) => {
      // getent prints a line for every key: the name, which can contain spaces and digits, and then the GIDs.
      const lines = (await query("group", getent("initgroups"), users)).split("\n");
      return new Map(
        users.map((user, index) => [
          user,
          (lines[index]?.slice(user.length).match(/\d+/g) ?? []).map(Number),
        ]),
      );
    },
    doubt: async (database, names) => {
      if (!databases.includes(database)) return undefined;
      const hasRoot = (await query(database, getent(database), ["root"])) !== "";
      if (isLocal) return fileDamage(`/etc/${database}`, names, hasRoot);
      // getent has one exit status for "not found" and "unavailable". Here only the latter falls through to root in `files`.
      const fellThrough =
        !hasRoot &&
        (await query(database, getent(database, `${name} [NOTFOUND=return] files`), ["root"])) !== "";
      return fellThrough ? "it is unavailable" : undefined;
    },
  };
}

type Named = { name: string };

/**
 * Returns the entry for each key that has one. A lookup returns entries in the order of the keys, but skips the keys that
 * it does not find. If it also changes the spelling of a name, only a smaller lookup shows which key is meant.
 */
export async function pairWithKeys<T extends Named>(
  keys: readonly string[],
  lookUp: (keys: readonly string[]) => Promise<T[]>,
): Promise<[string, T][]> {
  const entries = await lookUp(keys);
  if (entries.length >= keys.length) return entries.map((entry, index) => [keys[index] ?? entry.name, entry]);
  const names = new Set(entries.map(({ name }) => name));
  if (names.size === entries.length && names.isSubsetOf(new Set(keys)))
    return entries.map((entry) => [entry.name, entry]);
  const half = Math.ceil(keys.length / 2);
  return [
    ...(await pairWithKeys(keys.slice(0, half), lookUp)),
    ...(await pairWithKeys(keys.slice(half), lookUp)),
  ];
}

const expiryScript = 'service=$1; shift; getent -s "$service" -- shadow "$@" | cut -d: -f1,8';

/** One process for all three lists. `cut` keeps the password hashes out of the head's memory. */
const listScript = String.raw`for database in passwd group; do getent -s "$1" $database || exit 1; printf '\0'; done
getent -s "$1" shadow | cut -d: -f1,8`;

/** glibc skips a line that it cannot parse, which looks like a deleted account. */
function fileDamage(file: string, names: readonly string[], hasRoot: boolean): string | undefined {
  if (!hasRoot) return `${file} has no entry for root`;
  const missing = new Set(names);
  const lines = readFileSync(file, "latin1").split("\n");
  const at = lines.findIndex((line) => missing.has(line.split(/[:\s]/, 1)[0] ?? ""));
  return at === -1 ? undefined : `line ${at + 1} of ${file} is malformed`;
}

/** Returns the rows with a valid name and ID. A leading `+` or `-` would be a directive to the node's NSS. */
function rowsOf(text: string, fields: number): string[][] {
  return text
    .split("\n")
    .map((line) => line.split(":"))
    .filter(
      (row) => row.length === fields && /^[^\s#+,-][^,]*$/.test(row[0] ?? "") && /^\d+$/.test(row[2] ?? ""),
    );
}

function parseUsers(text: string): HeadUser[] {
  return rowsOf(text, 7).map(([name = "", , uid, gid, gecos = "", home = "", shell = ""]) => ({
    name,
    uid: Number(uid),
    gid: Number(gid),
    gecos,
    home,
    shell,
  }));
}

function parseGroups(text: string): UserGroup[] {
  return rowsOf(text, 4).map(([name = "", , gid, members = ""]) => ({
    name,
    gid: Number(gid),
    members: members.split(",").filter((member) => member !== ""),
  }));
}

function withExpiry(users: HeadUser[], shadow: string): HeadUser[] {
  const days = new Map(
    [...shadow.matchAll(/^([^:\n]+):(\d+)$/gm)].map(([, name, day]) => [name, Number(day)]),
  );
  for (const user of users) {
    const day = days.get(user.name);
    if (day !== undefined) user.expiresDay = day;
  }
  return users;
}
