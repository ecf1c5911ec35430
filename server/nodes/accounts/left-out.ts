import { type Accounts, firstRegularId } from "../../../common/accounts.ts";
import {
  type AccountRule,
  type AccountSource,
  firstUsers,
  isExpired,
  selectedMembers,
  withAliases,
} from "./select.ts";

/** Accounts that an administrator may expect on the nodes, with what happened to them and why. */
export type Omission = { reason: string; names: string[] };

/** Debian and systemd assign these UIDs to system accounts. */
const reservedIds = { first: 60_001, last: 65_535 };

type Context = { sources: readonly AccountSource[]; rule: AccountRule; copied: Accounts; today: number };

/** Returns who did not reach the nodes, grouped by reason. System accounts are not reported. */
export function leftOut(given: Context): Omission[] {
  const context = { ...given, rule: withAliases(given.rule, given.sources) };
  return [...notFound(context), ...omittedUsers(context), ...omittedGroups(context)].flatMap(
    ({ reason, names }) => (names.length === 0 ? [] : [{ reason, names: [...new Set(names)].toSorted() }]),
  );
}

function notFound({ sources, rule, copied }: Context): Omission[] {
  const users = firstUsers(sources);
  const spellings = new Set(sources.flatMap(({ aliases }) => aliases?.passwd ?? []).map(([key]) => key));
  const isUnknown = (name: string): boolean => !users.has(name) && !spellings.has(name);
  const groups = rule.extraGroups.filter((extra) => !copied.groups.some(({ name }) => name === extra));
  return [
    { reason: "not found", names: [...rule.extraUsers.filter(isUnknown), ...groups] },
    {
      reason: "not copied, because no source knows this member of accounts.extraGroups",
      names: selectedMembers(sources, rule).filter(isUnknown),
    },
  ];
}

function omittedUsers({ sources, rule, copied, today }: Context): Omission[] {
  const first = firstUsers(sources);
  const members = new Set(selectedMembers(sources, rule));
  const outside = sources
    .flatMap(({ others = [] }) => others)
    .filter((user) => first.get(user.name) === user && user.uid >= firstRegularId)
    .filter(({ name, uid }) => members.has(name) || uid < reservedIds.first || uid > reservedIds.last);
  const uids = outside.map(({ uid }) => uid).toSorted((left, right) => left - right);
  const span = [...new Set([uids[0], uids.at(-1)])].join("-");
  const wanted = sources.flatMap(({ users }) => users);
  const effective = wanted.filter((user) => first.get(user.name) === user);
  const denied = namesOf(effective.filter((user) => user.refusal === "denied" && !isExpired(user, today)));
  const onNodes = new Set(namesOf(copied.users));
  return [
    {
      reason: `not copied, because cluster.users does not include the UID (${span})`,
      names: namesOf(outside),
    },
    {
      reason: "not copied, because the account has expired",
      names: namesOf(effective.filter((user) => isExpired(user, today))),
    },
    { reason: "not copied, because SSSD denies access", names: denied.filter((name) => !onNodes.has(name)) },
    {
      reason: `copied although SSSD denies access, because ${rule.checkAccess ? "it denies most users" : "accounts.checkAccess is false"}`,
      names: denied.filter((name) => onNodes.has(name)),
    },
    {
      reason: "not copied, because an earlier source has this user name with another UID",
      names: wanted
        .filter(({ name, uid }) => first.get(name)?.uid !== uid)
        .map(({ name, uid }) => `${name} (${uid})`),
    },
  ];
}

function omittedGroups({ sources, copied }: Context): Omission[] {
  const groups = sources.flatMap((source) => source.groups);
  const firstGid = new Map(groups.toReversed().map(({ name, gid }) => [name, gid]));
  const users = new Set(namesOf(copied.users));
  const primary = new Set(copied.users.map(({ gid }) => gid));
  const unnamed = new Set(sources.flatMap(({ unnamedGids = [] }) => unnamedGids));
  const hidden = groups.filter(
    ({ name, gid, members }) =>
      firstGid.get(name) !== gid && (primary.has(gid) || members.some((member) => users.has(member))),
  );
  return [
    {
      reason: "not copied, because an earlier source has this group name with another GID",
      names: hidden.map(({ name, gid }) => `${name} (${gid})`),
    },
    {
      reason: "not copied, because the head finds no group with this GID",
      names: [...unnamed.difference(new Set(groups.map(({ gid }) => gid)))].map(String),
    },
    {
      reason:
        "the source lists no members of this group, so only those with a home directory or in accounts.extraUsers are found",
      names: sources.flatMap(({ bareGroups = [] }) => bareGroups),
    },
  ];
}

function namesOf(entries: readonly { name: string }[]): string[] {
  return entries.map(({ name }) => name);
}

/** Returns an omission as one line, with at most `maxNames` names. */
export function describeOmission({ reason, names }: Omission, maxNames: number): string {
  const shown = Buffer.from(names.slice(0, maxNames).join(", "), "latin1").toString();
  return `${reason}: ${shown}${names.length > maxNames ? ` and ${names.length - maxNames} more` : ""}`;
}
