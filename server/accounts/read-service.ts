import type { UserGroup } from "../../common/accounts.ts";
import type { Database, HeadUser, NssService } from "./nss.ts";
import { type AccountRule, isWanted } from "./select.ts";

/** The last good result of one service. `listed` has the names that it has ever enumerated and still has. */
export type ServiceAccounts = {
  users: readonly HeadUser[];
  groups: readonly UserGroup[];
  listed: Readonly<Record<Database, readonly string[]>>;
};

export const emptyService: ServiceAccounts = { users: [], groups: [], listed: { passwd: [], group: [] } };

/** If a service loses all its users at once, and had at least this many, it is taken to be misconfigured. */
const massRemoval = 5;

type Named = { name: string };

/**
 * Reads the accounts of one service. `members` are more users to look up by name.
 * @throws Error if the service fails, or if accounts of `previous` are missing and may not have been deleted
 */
export async function readService(
  service: NssService,
  previous: ServiceAccounts,
  { rule, members }: { rule: AccountRule; members: readonly string[] },
): Promise<ServiceAccounts> {
  const { users, groups } = await service.list();
  const listedUsers = new Set([...previous.listed.passwd, ...namesOf(users)]);
  const listedGroups = new Set([...previous.listed.group, ...namesOf(groups)]);

  // SSSD enumerates nothing by default, and an enumeration can end early without an error.
  const askedGroups = missing([...listedGroups, ...rule.extraGroups], groups);
  let allGroups = groups.concat(await service.groups(askedGroups));
  const ownMembers = allGroups.flatMap((group) =>
    rule.extraGroups.includes(group.name) ? group.members : [],
  );
  const askedUsers = missing([...listedUsers, ...rule.extraUsers, ...members, ...ownMembers], users);
  const byName = await service.users(askedUsers);
  const known = new Set(allGroups.map(({ gid }) => gid));
  const gids = new Set([...byName.map(({ gid }) => gid), ...(await service.memberships(namesOf(byName)))]);
  allGroups = allGroups.concat(await service.groups([...gids.difference(known)].map(String)));
  const allUsers = users.concat(byName).filter((user) => isWanted(user, rule));

  await confirmRemoval(service, "passwd", missing(namesOf(previous.users), users.concat(byName)), askedUsers);
  await confirmRemoval(service, "group", missing(namesOf(previous.groups), allGroups), askedGroups);
  if (users.length + byName.length === 0 && previous.users.length >= massRemoval)
    throw new Error(`all of its ${previous.users.length} users disappeared at once`);
  return {
    users: allUsers,
    groups: allGroups,
    listed: {
      passwd: namesOf(allUsers).filter((name) => listedUsers.has(name)),
      group: namesOf(allGroups).filter((name) => listedGroups.has(name)),
    },
  };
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
  if (found.length > 0) throw new Error("it returns inconsistent results");
  await check();
}

function namesOf(entries: readonly Named[]): string[] {
  return entries.map(({ name }) => name);
}

function missing(names: readonly string[], entries: readonly Named[]): string[] {
  return [...new Set(names).difference(new Set(namesOf(entries)))];
}
