import type { UserGroup } from "../../../common/accounts.ts";
import type { Database, HeadUser, NssService } from "./nss.ts";
import { type AccountRule, type AccountSource, isWanted, withAliases } from "./select.ts";

/** The last good result of one service. `listed` has the names that it has ever enumerated and still has. */
export type ServiceAccounts = AccountSource & { listed: Readonly<Record<Database, readonly string[]>> };

export const emptyService: ServiceAccounts = { users: [], groups: [], listed: { passwd: [], group: [] } };

export type AccountQuery = {
  rule: AccountRule;
  /** More users to look up by name. */
  members: readonly string[];
  /** Returns the UIDs that have a home directory on the head. */
  homeOwners: () => Promise<readonly number[]>;
};

/** If a service loses all its users at once, and had at least this many, it is taken to be misconfigured. */
const massRemoval = 5;

type Named = { name: string };

/**
 * Reads the accounts of one service.
 * @throws Error if the service fails, or if accounts of `previous` are missing and may not have been deleted
 */
export async function readService(
  service: NssService,
  previous: ServiceAccounts,
  query: AccountQuery,
): Promise<ServiceAccounts> {
  const listing = await service.list();
  const listedUsers = new Set([...previous.listed.passwd, ...namesOf(listing.users)]);
  const listedGroups = new Set([...previous.listed.group, ...namesOf(listing.groups)]);

  // SSSD enumerates nothing by default, and an enumeration can end early without an error.
  const { extraUsers, extraGroups } = query.rule;
  const askedGroups = missing([...listedGroups, ...extraGroups], listing.groups);
  const namedGroups = await service.groups(askedGroups);
  const ownGroups = distinct([...listing.groups, ...namedGroups.values()]);
  const selectedNames = new Set(extraGroups.map((key) => namedGroups.get(key)?.name ?? key));
  const selected = ownGroups.filter(({ name }) => selectedNames.has(name));
  const members = [...query.members, ...selected.flatMap((group) => group.members)];
  const askedUsers = missing([...listedUsers, ...extraUsers, ...members], listing.users);
  const namedUsers = await service.users(askedUsers);
  const known = distinct([...listing.users, ...namedUsers.values()]);
  const unlisted = await unlistedMembers(service, selected, { known, previous: previous.users, ...query });
  const found = [...known, ...unlisted];

  const aliases = { passwd: aliasesOf(namedUsers), group: aliasesOf(namedGroups) };
  const rule = withAliases(query.rule, [{ aliases }]);
  const users = found.filter((user) => isWanted(user, rule));
  const { groups, unnamedGids } = await withMemberships(service, ownGroups, {
    users,
    listing,
    spellings: namedUsers,
  });

  await confirmRemoval(service, "passwd", missing(namesOf(previous.users), found), askedUsers);
  await confirmRemoval(service, "group", missing(namesOf(previous.groups), groups), askedGroups);
  if (found.length === 0 && previous.users.length >= massRemoval)
    throw new Error(`all of its ${previous.users.length} users disappeared at once`);
  if (found.length + groups.length === 0)
    await confirmEmpty(service, previous, [...askedUsers, ...askedGroups]);
  return {
    users,
    groups,
    others: found.filter((user) => !isWanted(user, rule)).map(({ name, uid }) => ({ name, uid })),
    aliases,
    unnamedGids,
    bareGroups: service.isLocal ? [] : namesOf(selected.filter((group) => group.members.length === 0)),
    listed: {
      passwd: namesOf(users).filter((name) => listedUsers.has(name)),
      group: namesOf(groups).filter((name) => listedGroups.has(name)),
    },
  };
}

/**
 * Returns the members that are missing from the member lists of `selected`: those whose primary group it is, some members
 * of nested groups, and all members if SSSD has `ignore_group_members`. NSS has no query for these, so this tests the
 * users that the head knows of.
 */
async function unlistedMembers(
  service: NssService,
  selected: readonly UserGroup[],
  {
    known,
    previous,
    homeOwners,
  }: AccountQuery & { known: readonly HeadUser[]; previous: readonly HeadUser[] },
): Promise<HeadUser[]> {
  if (service.isLocal || selected.length === 0) return [];
  const former = [...(await service.users(missing(namesOf(previous), known))).values()];
  const uids = new Set(await homeOwners()).difference(new Set([...known, ...former].map(({ uid }) => uid)));
  const candidates = distinct([...former, ...(await service.usersById([...uids]))]);
  const memberships = await service.memberships(namesOf(candidates));
  return candidates.filter(({ name, gid }) =>
    selected.some((group) => group.gid === gid || memberships.get(name)?.includes(group.gid) === true),
  );
}

/** Returns `groups` and the other groups of `users`, each with the members that `id` shows in it. */
async function withMemberships(
  service: NssService,
  groups: readonly UserGroup[],
  {
    users,
    listing,
    spellings,
  }: {
    users: readonly HeadUser[];
    listing: AccountSource;
    spellings: ReadonlyMap<string, HeadUser>;
  },
): Promise<{ groups: UserGroup[]; unnamedGids: number[] }> {
  // An enumeration that has member lists saves one query for each of its users.
  const hasMembers = service.isLocal || listing.groups.some(({ members }) => members.length > 0);
  const complete = new Set(hasMembers ? namesOf(listing.users) : []);
  const asked = users.filter(({ name }) => !complete.has(name));
  const memberships = [...(await service.memberships(namesOf(asked)))];
  const byGid = Map.groupBy(
    memberships.flatMap(([name, gids]) => gids.map((gid) => ({ name, gid }))),
    ({ gid }) => gid,
  );
  const gids = new Set([...asked.map(({ gid }) => gid), ...byGid.keys()]);
  const more = await service.groupsById([...gids.difference(new Set(groups.map(({ gid }) => gid)))]);
  const all = [...groups, ...more].map((group) => {
    const listed = group.members.map((member) => spellings.get(member)?.name ?? member);
    return { ...group, members: [...new Set([...listed, ...namesOf(byGid.get(group.gid) ?? [])])] };
  });
  const named = new Set(all.map(({ gid }) => gid));
  return { groups: all, unnamedGids: [...new Set(byGid.keys()).difference(named)] };
}

/** Checks that the service works before and after a second lookup, because an outage can begin or end at any time. */
async function confirmRemoval(
  service: NssService,
  database: Database,
  gone: readonly string[],
  asked: readonly string[],
): Promise<void> {
  if (gone.length === 0) return;
  const check = async (): Promise<void> => {
    const doubt = await service.doubt(database, gone);
    if (doubt !== undefined) throw new Error(doubt);
  };
  await check();
  const notFound = [...new Set(gone).intersection(new Set(asked))];
  const found = await (database === "passwd" ? service.users(notFound) : service.groups(notFound));
  if (found.size > 0) throw new Error("it returns inconsistent results");
  await check();
}

/** Throws if a service that returned nothing may be offline with an empty cache. One entry that it still has disproves that. */
async function confirmEmpty(
  service: NssService,
  previous: ServiceAccounts,
  asked: readonly string[],
): Promise<void> {
  const { users, groups, aliases } = previous;
  const spellings = [...(aliases?.passwd ?? []), ...(aliases?.group ?? [])].map(([key]) => key);
  const before = new Set([...namesOf(users), ...namesOf(groups), ...spellings]);
  if (!service.hidesOutages || !asked.some((key) => before.has(key))) return;
  if ((await service.users(namesOf(users))).size + (await service.groups(namesOf(groups))).size === 0)
    throw new Error("all of its users and groups disappeared at once");
}

function aliasesOf(found: ReadonlyMap<string, Named>): [string, string][] {
  return [...found].flatMap(([key, { name }]): [string, string][] => (key === name ? [] : [[key, name]]));
}

function distinct<T extends Named>(entries: readonly T[]): T[] {
  return [...Map.groupBy(entries, ({ name }) => name).values()].flatMap((same) => same.slice(0, 1));
}

function namesOf(entries: readonly Named[]): string[] {
  return entries.map(({ name }) => name);
}

function missing(names: readonly string[], entries: readonly Named[]): string[] {
  return [...new Set(names).difference(new Set(namesOf(entries)))];
}
