import { readFileSync } from "node:fs";
import { execa } from "execa";
import type { User, UserGroup } from "../../common/accounts.ts";

/** `expiresDay`: the day, counted from 1970, from which the account is disabled (shadow(5)). */
export type HeadUser = User & { expiresDay?: number };
export type Entries = { users: HeadUser[]; groups: UserGroup[] };

/** One source of accounts in nsswitch.conf(5), such as `files` or `sss`. Lookups take names or IDs and omit those not found. */
export type NssService = {
  name: string;
  /** Returns the entries that the service enumerates. Like an empty service, an unreachable one returns none. */
  list: () => Promise<Entries>;
  users: (keys: readonly string[]) => Promise<HeadUser[]>;
  groups: (keys: readonly string[]) => Promise<UserGroup[]>;
  /** Returns the GIDs of the groups that these users are members of. */
  memberships: (users: readonly string[]) => Promise<number[]>;
  /** Returns why the absence of these entries does not prove that they were deleted, or undefined if it does. */
  doubt: (database: Database, names: readonly string[]) => Promise<string | undefined>;
};

export type Database = "passwd" | "group";

export const nsswitchFile = "/etc/nsswitch.conf";

/** The files of the services `files` and `compat`. */
export const localAccountFiles = ["/etc/passwd", "/etc/group", "/etc/shadow"];

/** A directory server that does not respond must not block its service for ever. */
const limitSeconds = 30;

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
  const run = async (...argv: string[]): Promise<string> => {
    const result = await execa("timeout", [String(limitSeconds), ...argv], {
      reject: false,
      stdin: "ignore",
      encoding: "latin1",
      stripFinalNewline: false,
      cancelSignal: signal,
    });
    // getent exits with 2 if a key was not found.
    if (result.exitCode === 0 || result.exitCode === 2) return result.stdout;
    if (result.exitCode === 124) throw new Error(`no response within ${limitSeconds} s`);
    throw new Error(`getent failed: ${result.stderr.trim() || (result.signal ?? result.exitCode)}`);
  };
  const lookUp = async (database: string, keys: readonly string[], service = name): Promise<string> => {
    const words = keys.map((key) => Buffer.from(key, "latin1").toString());
    const isUsed = databases.includes(database === "passwd" ? "passwd" : "group");
    return keys.length === 0 || !isUsed ? "" : run("getent", "-s", service, "--", database, ...words);
  };
  return {
    name,
    list: async () => {
      const [passwd = "", group = "", shadow = ""] = (await run("sh", "-c", listScript, "sh", name)).split(
        "\0",
      );
      return {
        users: databases.includes("passwd") ? withExpiry(parseUsers(passwd), shadow) : [],
        groups: databases.includes("group") ? parseGroups(group) : [],
      };
    },
    users: async (keys) => parseUsers(await lookUp("passwd", keys)),
    groups: async (keys) => parseGroups(await lookUp("group", keys)),
    memberships: async (users) =>
      ((await lookUp("initgroups", users)).match(/(?<= )\d+\b/g) ?? []).map(Number),
    doubt: async (database, names) => {
      if (!databases.includes(database)) return undefined;
      const hasRoot = (await lookUp(database, ["root"])) !== "";
      if (name === "files" || name === "compat") return fileDamage(`/etc/${database}`, names, hasRoot);
      // getent has one exit status for "not found" and "unavailable". Here only the latter falls through to root in `files`.
      const fellThrough =
        !hasRoot && (await lookUp(database, ["root"], `${name} [NOTFOUND=return] files`)) !== "";
      return fellThrough ? "it is unavailable" : undefined;
    },
  };
}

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
