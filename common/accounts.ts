// Merges the head's accounts into a node's /etc/passwd and /etc/group. The head does it for a boot, and the agent for an update.
// These files have no defined encoding, so all text here is Latin-1: one character for each byte.

export type User = { name: string; uid: number; gid: number; gecos: string; home: string; shell: string };
export type UserGroup = { name: string; gid: number; members: readonly string[] };
export type Accounts = { users: readonly User[]; groups: readonly UserGroup[] };

/** The file in which a node receives the head's `Accounts`, as JSON. */
export const accountsFile = "/etc/provision/accounts.json";

export const noAccounts: Accounts = { users: [], groups: [] };

/** The entries that a merge added, and that the next one removes. `members` are `GROUP:USER`, in groups that the node already had. */
export type AddedAccounts = {
  users: readonly string[];
  groups: readonly string[];
  members: readonly string[];
};

export const nothingAdded: AddedAccounts = { users: [], groups: [], members: [] };

/** An account of the head that was left out. */
export type AccountClash = { subject: string; message: string };

export type AccountFiles = { passwd: string; group: string };
export type MergedAccounts = AccountFiles & { added: AddedAccounts; clashes: AccountClash[] };

/** Distributions assign lower IDs to system accounts, and differently on each machine. */
export const firstRegularId = 1000;

/** Returns the files with `accounts` in place of the `previous` ones. The node's own entries win. `shells` is the text of /etc/shells. */
export function mergeAccounts(
  files: AccountFiles & { shells: string },
  previous: AddedAccounts,
  accounts: Accounts,
): MergedAccounts {
  const shells = new Set(files.shells.split("\n"));
  const passwd = new Table(files.passwd, previous.users);
  const clashes: AccountClash[] = [];
  const present = new Set<string>();
  const users: string[] = [];
  for (const { name, uid, gid, gecos, home, shell } of accounts.users) {
    const message = passwd.clash(name, uid, "UID", "user");
    if (message !== undefined) {
      clashes.push({ subject: `user ${name}`, message });
      continue;
    }
    present.add(name);
    if (passwd.row(name) !== undefined) continue;
    // `*` is no valid hash, and unlike `x` it needs no entry in /etc/shadow.
    passwd.append([name, "*", uid, gid, gecos, home, availableShell(shell, shells)]);
    users.push(name);
  }
  const { group, ...added } = mergeGroups(files.group, previous, accounts.groups, { present, clashes });
  return { passwd: passwd.text(), group, added: { users, ...added }, clashes };
}

function mergeGroups(
  text: string,
  previous: AddedAccounts,
  wanted: readonly UserGroup[],
  { present, clashes }: { present: ReadonlySet<string>; clashes: AccountClash[] },
): { group: string; groups: string[]; members: string[] } {
  const table = new Table(text, previous.groups);
  const former = new Set(previous.members);
  for (const row of table.ownRows())
    if (row.length === 4)
      row[3] = membersOf(row)
        .filter((user) => !former.has(`${row[0]}:${user}`))
        .join(",");
  const groups: string[] = [];
  const members: string[] = [];
  for (const { name, gid, members: all } of wanted) {
    const users = all.filter((user) => present.has(user));
    const row = table.row(name);
    // A system group such as `render` is the same group under any GID.
    const message =
      row !== undefined && gid < firstRegularId ? undefined : table.clash(name, gid, "GID", "group");
    if (message !== undefined) {
      clashes.push({ subject: `group ${name}`, message });
    } else if (row === undefined) {
      table.append([name, "*", gid, users.join(",")]);
      groups.push(name);
    } else {
      const own = new Set(membersOf(row));
      const joining = users.filter((user) => !own.has(user));
      row[3] = [...own, ...joining].join(",");
      for (const user of joining) members.push(`${name}:${user}`);
    }
  }
  return { group: table.text(), groups, members };
}

function membersOf(row: readonly string[]): string[] {
  return (row[3] ?? "").split(",").filter((user) => user !== "");
}

/** Replaces a general-purpose shell that the node lacks. Anything else, such as nologin or git-shell, restricts the user and stays. */
function availableShell(shell: string, installed: ReadonlySet<string>): string {
  if (installed.has(shell) || !/\/(?:sh|bash|dash|zsh|m?ksh|t?csh|fish)$/.test(shell)) return shell;
  const name = shell.slice(shell.lastIndexOf("/"));
  return [`/bin${name}`, `/usr/bin${name}`, "/bin/bash"].find((each) => installed.has(each)) ?? "/bin/sh";
}

/** A passwd or group file. Lookups see only the node's own rows. */
class Table {
  readonly #own: string[][];
  readonly #appended: string[] = [];
  readonly #byName = new Map<string, string[]>();
  readonly #nameById = new Map<string, string>();

  constructor(text: string, removed: readonly string[]) {
    const gone = new Set(removed);
    this.#own = text
      .split("\n")
      .filter((line) => line !== "")
      .map((line) => line.split(":"))
      .filter(([name = ""]) => !gone.has(name));
    for (const row of this.#own.toReversed()) {
      const [name = "", , id] = row;
      if (id === undefined || name.startsWith("#")) continue;
      this.#byName.set(name, row);
      this.#nameById.set(id, name);
    }
  }

  ownRows(): readonly string[][] {
    return this.#own;
  }

  row(name: string): string[] | undefined {
    return this.#byName.get(name);
  }

  /** Returns why an account of the head cannot coexist with the node's own. */
  clash(name: string, id: number, idName: string, kind: string): string | undefined {
    const ownId = this.row(name)?.[2];
    if (ownId === String(id)) return undefined;
    if (ownId !== undefined)
      return `not copied from the head: its ${idName} is ${id} there, but ${ownId} in the node's image`;
    const holder = this.#nameById.get(String(id));
    return holder === undefined
      ? undefined
      : `not copied from the head: its ${idName} ${id} belongs to the ${kind} ${holder} in the node's image`;
  }

  append(fields: readonly (string | number)[]): void {
    this.#appended.push(fields.join(":"));
  }

  text(): string {
    return [...this.#own.map((row) => row.join(":")), ...this.#appended].map((line) => `${line}\n`).join("");
  }
}
