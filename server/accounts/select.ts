import { type Accounts, firstRegularId, type User, type UserGroup } from "../../common/accounts.ts";
import type { UserRule } from "../../common/membership.ts";
import type { HeadUser } from "./nss.ts";

/** Selects the accounts that nodes get: those in the range of IDs, and the named ones. */
export type AccountRule = UserRule & { extraUsers: readonly string[]; extraGroups: readonly string[] };

type Source = { users: readonly HeadUser[]; groups: readonly UserGroup[] };

/** The ID of `nobody` and `nogroup`, which every image has under a name of its own. */
const overflowId = 65_534;

export function isWanted({ name, uid }: User, rule: AccountRule): boolean {
  return uid !== 0 && (inRange(uid, rule) || rule.extraUsers.includes(name));
}

function inRange(id: number, { uidMin, uidMax }: UserRule): boolean {
  return id >= uidMin && id <= uidMax && id !== overflowId;
}

/**
 * Combines the services, of which the first that has a name wins. `today` counts days from 1970. Membership of a system group
 * such as `sudo` or `disk` grants privileges, so it is copied only if the rule names the group.
 */
export function selectAccounts(sources: readonly Source[], rule: AccountRule, today: number): Accounts {
  const users = firstOfEachName(sources.flatMap((source) => source.users))
    .filter((user) => isWanted(user, rule) && (user.expiresDay ?? Infinity) > today)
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

function firstOfEachName(users: readonly HeadUser[]): HeadUser[] {
  const found = new Map<string, HeadUser>();
  for (const user of users) if (!found.has(user.name)) found.set(user.name, user);
  return [...found.values()];
}
