import { type Accounts, firstRegularId, type User, type UserGroup } from "../../../common/accounts.ts";
import type { UserRule } from "../../../common/membership.ts";
import type { Database, HeadUser } from "./nss.ts";

/** Selects the accounts that nodes get: those in the range of IDs, and the named ones. */
export type AccountRule = UserRule & {
  extraUsers: readonly string[];
  extraGroups: readonly string[];
  checkAccess: boolean | "always";
};

type UserId = Pick<User, "name" | "uid">;

/** The accounts of one NSS service. The cache of an earlier release lacks the optional fields. */
export type AccountSource = {
  /** The users that the rule selects. */
  users: readonly HeadUser[];
  groups: readonly UserGroup[];
  /** The users that it does not select. */
  others?: readonly UserId[];
  /** The names that were looked up, each with the service's own spelling if that differs. */
  aliases?: Readonly<Record<Database, readonly (readonly [asked: string, name: string])[]>>;
  /** The groups of the rule that a directory returned without members. */
  bareGroups?: readonly string[];
  /** Supplementary GIDs of its users for which it has no group. */
  unnamedGids?: readonly number[];
};

/** The ID of `nobody` and `nogroup`, which every image has under a name of its own. */
const overflowId = 65_534;

export function isWanted({ name, uid }: User, rule: AccountRule): boolean {
  return uid !== 0 && (inRange(uid, rule) || rule.extraUsers.includes(name));
}

export function isExpired({ expiresDay = Infinity, refusal }: HeadUser, today: number): boolean {
  return expiresDay <= today || refusal === "expired";
}

/** Returns the rule with each name as the sources spell it. */
export function withAliases(
  rule: AccountRule,
  sources: readonly Pick<AccountSource, "aliases">[],
): AccountRule {
  const spell = (database: Database, names: readonly string[]): string[] => {
    const spellings = new Map(sources.flatMap(({ aliases }) => aliases?.[database] ?? []).toReversed());
    return names.map((name) => spellings.get(name) ?? name);
  };
  return {
    ...rule,
    extraUsers: spell("passwd", rule.extraUsers),
    extraGroups: spell("group", rule.extraGroups),
  };
}

/** Returns the user that each name means on the head: that of the first source that has the name. */
export function firstUsers(sources: readonly AccountSource[]): Map<string, UserId> {
  const all = sources.flatMap(({ users, others = [] }) => [...users, ...others]);
  return new Map(all.toReversed().map((user) => [user.name, user]));
}

function inRange(id: number, { uidMin, uidMax }: UserRule): boolean {
  return id >= uidMin && id <= uidMax && id !== overflowId;
}

/** Returns the users whom nodes get unless SSSD denies them access. */
export function candidates(sources: readonly AccountSource[], given: AccountRule, today: number): HeadUser[] {
  const rule = withAliases(given, sources);
  const first = firstUsers(sources);
  return sources
    .flatMap((source) => source.users)
    .filter((user) => first.get(user.name) === user && isWanted(user, rule) && !isExpired(user, today));
}

/**
 * Combines the services, of which the first that has a name wins. `today` counts days from 1970. Membership of a system group
 * such as `sudo` or `disk` grants privileges, so it is copied only if the rule names the group. The access check does not remove the
 * users in `spared`.
 */
export function selectAccounts(
  sources: readonly AccountSource[],
  given: AccountRule,
  today: number,
  spared: ReadonlySet<string> = new Set(),
): Accounts {
  const rule = withAliases(given, sources);
  const users = candidates(sources, given, today)
    .filter(({ name, refusal }) => !rule.checkAccess || refusal !== "denied" || spared.has(name))
    .map(({ name, uid, gid, gecos, home, shell }) => ({ name, uid, gid, gecos, home, shell }));
  const names = new Set(users.map(({ name }) => name));
  const primary = new Set(users.map(({ gid }) => gid));
  const groups = [
    ...Map.groupBy(
      sources.flatMap((source) => source.groups),
      ({ name }) => name,
    ),
  ].flatMap(([name, entries]): UserGroup[] => {
    const gid = entries[0]?.gid ?? 0;
    const all = entries.flatMap((entry) => (entry.gid === gid ? entry.members : []));
    const members = [...new Set(all).intersection(names)].sort();
    const isRegular = gid >= firstRegularId && gid !== overflowId;
    if (rule.extraGroups.includes(name) || inRange(gid, rule) || (isRegular && members.length > 0))
      return [{ name, gid, members }];
    return primary.has(gid) && gid !== overflowId ? [{ name, gid, members: [] }] : [];
  });
  // A directory server returns its entries in any order.
  return { users: users.sort((a, b) => a.uid - b.uid), groups: groups.sort((a, b) => a.gid - b.gid) };
}

/** Returns the members of the groups that the rule names. A local group can have members from a directory. */
export function selectedMembers(sources: readonly AccountSource[], rule: AccountRule): string[] {
  const { extraGroups } = withAliases(rule, sources);
  return sources
    .flatMap(({ groups }) => groups)
    .flatMap(({ name, members }) => (extraGroups.includes(name) ? members : []));
}
