import type { Selectable } from "kysely";
import type { Ipv4 } from "../../base/lib/ipv4.ts";
import type { Mac } from "../../base/lib/mac.ts";
import { mapInSlices } from "../../base/lib/slices.ts";
import type { LoaderKind } from "../model/arch.ts";
import type { HttpService } from "../model/http-service.ts";
import type { ClientId, RelayPort, Uuid } from "../model/machine-identity.ts";
import type { ClusterNode, DhcpOption, Group, SshHostKey } from "../model/node.ts";
import type { Serial } from "../model/serial-number.ts";
import type { Settings } from "../model/settings/settings.ts";
import { listDigestOf, type Packed, type PackedSettings, Packer } from "./contents/pack.ts";
import { unpackEntries, unpackOwners } from "./contents/read.ts";
import { writesOfContents } from "./contents/rows.ts";
import type { Database } from "./database.ts";
import { pagesOf } from "./pages.ts";
import { insertInto, onConflict, upsertInto, type SqlValue, type Write } from "./statements.ts";
import type { Tables } from "./tables.ts";
import type { StoredEntry } from "../model/site-files.ts";

/** A node that has no database ID yet. */
export type NewNode = Omit<ClusterNode, "id" | "sshPublicKey"> & {
  sshHostKey: SshHostKey;
};

/** The editable fields of a node. */
export type NodeValues = Omit<NewNode, "machineId" | "sshHostKey" | "addedAtMs">;

/** The SQL writes that add a change to the history. They run in the same transaction as the change. */
export type HistoryWrites = {
  /** The contents of the former values, which must be stored too. */
  former: Packer;
  /** These run before the change, because they copy the SSH keys of the nodes that it removes. */
  first: readonly Write[];
  /** These run after it, because they delete the contents that only the oldest entries needed. `saved` has those of the new values. */
  last: (saved: Packer) => readonly Write[];
};

/** All changes made by one command. They are committed atomically. */
export type InventoryChange = {
  added?: readonly NewNode[];
  /** The IDs of the added nodes that continue with the one that they had before their removal. */
  formerIds?: ReadonlyMap<NewNode, number | undefined>;
  updated?: readonly { before: ClusterNode; after: ClusterNode }[];
  removedIds?: readonly number[];
  savedGroups?: readonly Group[];
  removedGroups?: readonly string[];
  savedServices?: readonly HttpService[];
  removedServices?: readonly string[];
  /** An entry without `after` is removed. */
  siteFiles?: readonly { path: string; after: StoredEntry | undefined }[];
  record?: HistoryWrites;
  /** The SQL writes that keep the records of the removed nodes. They run before the change. */
  kept?: readonly Write[];
  /** The SQL writes that give returning nodes their records. They run after the change. */
  restored?: readonly Write[];
};

/** The columns that can be updated. A node's machine ID never changes, and its SSH keys change only in a rotation. */
const settingColumns = [
  "name",
  "ip",
  "image",
  "loader",
  "kernel_arguments",
  "omitted_arguments",
  "dhcp_options",
  "settings",
  "uuid",
  "client_ids",
  "relay_port",
  "serial",
  "note",
  "files_digest",
] as const;
const loadedColumns = ["id", ...settingColumns, "machine_id", "ssh_public_key", "added_at_ms"] as const;
type LoadedRow = Pick<Selectable<Tables["nodes"]>, (typeof loadedColumns)[number]>;

const addNode = `${insertInto("nodes", [
  "id",
  ...settingColumns,
  "machine_id",
  "ssh_private_key",
  "ssh_public_key",
  "added_at_ms",
])} returning id`;
const setNode = `update nodes set ${settingColumns.map((column) => `${column} = ?`).join(", ")} where id = ?`;
/** Clears a node's unique values before new ones are written, so that nodes can swap MACs, names, addresses and identifiers. */
const clearNode =
  "update nodes set name = '#' || id, ip = '#' || id, uuid = null, relay_port = null, serial = null where id = ?";
const clearPorts = "delete from node_ports where node_id = ?";
const clearGroups = "delete from node_groups where node_id = ?";
/** Adds a NIC to a node. It finds the node by name, because the ID of a new node is not known yet. */
const addPort = "insert into node_ports (mac, position, node_id) select ?, ?, id from nodes where name = ?";
const addMembership =
  "insert into node_groups (group_name, position, node_id) select ?, ?, id from nodes where name = ?";
const setHostKey = "update nodes set ssh_private_key = ?, ssh_public_key = ? where id = ?";
const removeNode = "delete from nodes where id = ?";
const groupColumns = [
  "image",
  "loader",
  "kernel_arguments",
  "omitted_arguments",
  "dhcp_options",
  "parents",
  "settings",
  "files_digest",
] as const;
const saveGroup = `${insertInto("groups", ["name", ...groupColumns])} ${onConflict("name", groupColumns)}`;
const removeGroup = "delete from groups where name = ?";
const saveService = `${insertInto("services", ["name", "value"])} ${onConflict("name", ["value"])}`;
const removeService = "delete from services where name = ?";
const saveSiteFile = upsertInto("site_files", "path", ["value", "digest"]);
const removeSiteFile = "delete from site_files where path = ?";

/** Stores nodes, groups, services and the site's files. Writes are on disk when their promise resolves. */
export class NodeStore {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
  }

  async load(): Promise<{ nodes: ClusterNode[]; groups: Group[] }> {
    const nodes: ClusterNode[] = [];
    const shared = new SharedValues();
    const query = this.#database.db.selectFrom("nodes").select(loadedColumns).orderBy("id");
    for await (const rows of pagesOf("id", (last) => query.where("id", ">", last)))
      nodes.push(...(await this.#nodesFrom(rows, shared)));
    const groups = (await this.#database.db.selectFrom("groups").selectAll().execute()).map(groupFromRow);
    await unpackOwners(this.#database, [...nodes, ...groups]);
    return { nodes, groups };
  }

  async loadServices(): Promise<HttpService[]> {
    const rows = await this.#database.db.selectFrom("services").select("value").execute();
    return rows.map(({ value }) => JSON.parse(value) as HttpService);
  }

  async loadSiteFiles(): Promise<StoredEntry[]> {
    const rows = await this.#database.db.selectFrom("site_files").select("value").execute();
    const entries = rows.map(({ value }) => JSON.parse(value) as StoredEntry);
    await unpackEntries(this.#database, entries);
    return entries;
  }

  /** Calls must not overlap. @returns the added nodes with their IDs, in the order given. */
  async apply(change: InventoryChange): Promise<ClusterNode[]> {
    const {
      added = [],
      updated = [],
      removedIds = [],
      savedGroups = [],
      removedGroups = [],
      savedServices = [],
      removedServices = [],
      siteFiles = [],
      record,
      kept = [],
      formerIds,
      restored = [],
    } = change;
    const after = updated.map((pair) => pair.after);
    const replugged = updated.filter((pair) => !isSameList(pair.before.macs, pair.after.macs));
    const regrouped = updated.filter((pair) => !isSameList(pair.before.groups, pair.after.groups));
    const moved = updated.filter(({ before, after: { name, ip, uuid, relayPort, serial } }) => {
      const isPlaced = before.name === name && before.ip === ip;
      return !isPlaced || before.uuid !== uuid || before.relayPort !== relayPort || before.serial !== serial;
    });
    const idsOf = (pairs: typeof updated): SqlValue[][] => pairs.map((pair) => [pair.after.id]);
    const packer = new Packer();
    const packedGroups = await mapInSlices(savedGroups, (group) => packer.owner(group));
    const packedAfter = await mapInSlices(after, (node) => packer.owner(node));
    const packedAdded = await mapInSlices(added, (node) => packer.owner(node));
    const packedFiles = await mapInSlices(
      siteFiles.flatMap((file) => file.after ?? []),
      (entry) => packer.entry(entry),
    );
    const addedIds = added.map((node) => formerIds?.get(node) ?? null);
    const returned = await this.#database.write([
      ...(await writesOfContents(this.#database.db, packer, record?.former)),
      ...(record?.first ?? []),
      ...kept,
      { sql: saveGroup, rows: packedGroups.map(groupRow) },
      { sql: removeNode, rows: removedIds.map((id) => [id]) },
      { sql: clearPorts, rows: idsOf(replugged) },
      { sql: clearGroups, rows: idsOf(regrouped) },
      { sql: clearNode, rows: idsOf(moved) },
      { sql: setNode, rows: await mapInSlices(packedAfter, (node) => [...valuesOf(node), node.id]) },
      {
        sql: addNode,
        rows: await mapInSlices(packedAdded, (node, at) => [addedIds[at] ?? null, ...newRow(node)]),
      },
      {
        sql: addPort,
        rows: (await mapInSlices([...replugged.map((pair) => pair.after), ...added], portRows)).flat(),
      },
      {
        sql: addMembership,
        rows: (await mapInSlices([...regrouped.map((pair) => pair.after), ...added], groupRows)).flat(),
      },
      { sql: removeGroup, rows: removedGroups.map((name) => [name]) },
      { sql: saveService, rows: savedServices.map((service) => [service.name, JSON.stringify(service)]) },
      { sql: removeService, rows: removedServices.map((name) => [name]) },
      {
        sql: saveSiteFile,
        rows: packedFiles.map((entry) => [entry.path, JSON.stringify(entry), entry.digest ?? null]),
      },
      { sql: removeSiteFile, rows: siteFiles.flatMap((file) => (file.after ? [] : [[file.path]])) },
      ...restored,
      ...(record?.last(packer) ?? []),
    ]);
    const ids = returned.flat() as { id: number }[];
    return mapInSlices(added, ({ sshHostKey, ...node }, index) => ({
      ...node,
      id: ids[index]?.id ?? Number.NaN,
      sshPublicKey: sshHostKey.publicKey,
    }));
  }

  /** @throws when the node has been removed */
  async sshHostKey(nodeId: number): Promise<SshHostKey> {
    const row = await this.#database.db
      .selectFrom("nodes")
      .select(["ssh_private_key", "ssh_public_key"])
      .where("id", "=", nodeId)
      .executeTakeFirstOrThrow();
    return { privateKey: row.ssh_private_key, publicKey: row.ssh_public_key };
  }

  async saveHostKeys(keys: readonly { id: number; key: SshHostKey }[]): Promise<void> {
    const rows = keys.map(({ id, key }) => [key.privateKey, key.publicKey, id]);
    await this.#database.write([{ sql: setHostKey, rows }]);
  }

  /** Returns the SSH host keys of all nodes, by node ID. */
  async sshHostKeys(): Promise<ReadonlyMap<number, SshHostKey>> {
    const keys = new Map<number, SshHostKey>();
    const query = this.#database.db
      .selectFrom("nodes")
      .select(["id", "ssh_private_key", "ssh_public_key"])
      .orderBy("id");
    for await (const rows of pagesOf("id", (last) => query.where("id", ">", last)))
      for (const row of rows)
        keys.set(row.id, { privateKey: row.ssh_private_key, publicKey: row.ssh_public_key });
    return keys;
  }

  /** Converts rows of the `nodes` table to nodes. The rows must be sorted by ID. */
  async #nodesFrom(rows: readonly LoadedRow[], shared: SharedValues): Promise<ClusterNode[]> {
    const { db } = this.#database;
    const [first, last] = [rows[0]?.id ?? 0, rows.at(-1)?.id ?? 0];
    const [ports, memberships] = await Promise.all([
      db
        .selectFrom("node_ports")
        .select(["node_id", "mac as value"])
        .where("node_id", ">=", first)
        .where("node_id", "<=", last)
        .orderBy("node_id")
        .orderBy("position")
        .execute(),
      db
        .selectFrom("node_groups")
        .select(["node_id", "group_name as value"])
        .where("node_id", ">=", first)
        .where("node_id", "<=", last)
        .orderBy("node_id")
        .orderBy("position")
        .execute(),
    ]);
    const macsOf = valuesInTurn(ports);
    const groupsOf = valuesInTurn(memberships);
    return rows.map((row) => {
      const node: ClusterNode = {
        id: row.id,
        name: row.name,
        macs: macsOf(row.id) as Mac[],
        ip: row.ip as Ipv4,
        groups: shared.list(groupsOf(row.id)),
        kernelArguments: shared.parsed(row.kernel_arguments),
        machineId: row.machine_id,
        sshPublicKey: row.ssh_public_key,
        addedAtMs: row.added_at_ms,
      };
      if (row.image !== null) node.image = shared.text(row.image);
      if (row.loader !== null) node.loader = shared.text(row.loader) as LoaderKind;
      if (row.settings !== "{}") node.settings = shared.settings(row.settings);
      if (row.dhcp_options !== "[]") Object.assign(node, optionsFrom(row.dhcp_options));
      if (row.omitted_arguments !== null) node.omittedKernelArguments = shared.parsed(row.omitted_arguments);
      if (row.uuid !== null) node.uuid = row.uuid as Uuid;
      if (row.client_ids !== "[]") node.clientIds = JSON.parse(row.client_ids) as ClientId[];
      if (row.relay_port !== null) node.relayPort = row.relay_port as RelayPort;
      if (row.serial !== null) node.serial = row.serial as Serial;
      if (row.note !== null) node.note = shared.text(row.note);
      return node;
    });
  }
}

/**
 * Returns a function that looks up a node's values in `rows`. It makes only one pass over the rows.
 * So `rows` must be sorted by node ID, and the function must be called in the same order.
 */
function valuesInTurn(
  rows: readonly { node_id: number; value: string }[],
): (nodeId: number) => readonly string[] {
  let next = 0;
  return (nodeId) => {
    const values: string[] = [];
    for (let row = rows[next]; row?.node_id === nodeId; row = rows[next]) {
      values.push(row.value);
      next += 1;
    }
    return values;
  };
}

function portRows(node: NodeValues): SqlValue[][] {
  return node.macs.map((mac, position) => [mac, position, node.name]);
}

function groupRows(node: NodeValues): SqlValue[][] {
  return node.groups.map((group, position) => [group, position, node.name]);
}

function isSameList(one: readonly string[], other: readonly string[]): boolean {
  return one.length === other.length && one.every((value, index) => value === other[index]);
}

/** The values of `settingColumns`. */
function valuesOf(node: Packed<NodeValues>): SqlValue[] {
  return [
    node.name,
    node.ip,
    node.image ?? null,
    node.loader ?? null,
    JSON.stringify(node.kernelArguments),
    JSON.stringify(node.omittedKernelArguments) ?? null,
    optionsText(node.options),
    settingsText(node.settings),
    node.uuid ?? null,
    JSON.stringify(node.clientIds ?? []),
    node.relayPort ?? null,
    node.serial ?? null,
    node.note ?? null,
    listDigestOf(node.settings) ?? null,
  ];
}

function newRow(node: Packed<NewNode>): SqlValue[] {
  const { privateKey, publicKey } = node.sshHostKey;
  return [...valuesOf(node), node.machineId, privateKey, publicKey, node.addedAtMs];
}

function groupRow(group: Packed<Group>): SqlValue[] {
  const { name, image = null, loader = null } = group;
  return [
    name,
    image,
    loader,
    JSON.stringify(group.kernelArguments),
    JSON.stringify(group.omittedKernelArguments) ?? null,
    optionsText(group.options),
    JSON.stringify(group.groups ?? []),
    settingsText(group.settings),
    listDigestOf(group.settings) ?? null,
  ];
}

function groupFromRow(row: Tables["groups"]): Group {
  return {
    name: row.name,
    ...(row.image === null ? {} : { image: row.image }),
    ...(row.loader === null ? {} : { loader: row.loader as LoaderKind }),
    kernelArguments: JSON.parse(row.kernel_arguments) as string[],
    ...(row.omitted_arguments !== null && {
      omittedKernelArguments: JSON.parse(row.omitted_arguments) as string[],
    }),
    ...optionsFrom(row.dhcp_options),
    ...(row.parents === "[]" ? {} : { groups: JSON.parse(row.parents) as string[] }),
    ...(row.settings === "{}" ? {} : { settings: JSON.parse(row.settings) as Settings }),
  };
}

/** Serializes settings. A node or group without settings is stored as `{}`. */
function settingsText(settings: PackedSettings = {}): string {
  return JSON.stringify(settings);
}

function optionsText(options: readonly DhcpOption[] = []): string {
  return JSON.stringify(options.map(({ code, value }) => [code, Buffer.from(value).toString("hex")]));
}

function optionsFrom(json: string): { options?: readonly DhcpOption[] } {
  if (json === "[]") return {};
  const pairs = JSON.parse(json) as [number, string][];
  return { options: pairs.map(([code, hex]) => ({ code, value: Buffer.from(hex, "hex") })) };
}

/** Deduplicates values that thousands of nodes have in common, to save memory. */
class SharedValues {
  readonly #texts = new Map<string, string>();
  /** The key is the list joined with commas. This is unambiguous, because group names cannot contain commas. */
  readonly #lists = new Map<string, readonly string[]>();
  readonly #parsed = new Map<string, readonly string[]>();

  readonly #settings = new Map<string, Settings>();

  text(value: string): string {
    const known = this.#texts.get(value);
    if (known === undefined) this.#texts.set(value, value);
    return known ?? value;
  }

  list(values: readonly string[]): readonly string[] {
    const key = values.join(",");
    const known = this.#lists.get(key);
    if (known === undefined) this.#lists.set(key, values);
    return known ?? values;
  }

  settings(json: string): Settings {
    let settings = this.#settings.get(json);
    if (settings === undefined) this.#settings.set(json, (settings = JSON.parse(json) as Settings));
    return settings;
  }

  /** Parses a JSON array of strings. */
  parsed(json: string): readonly string[] {
    let list = this.#parsed.get(json);
    if (list === undefined) this.#parsed.set(json, (list = JSON.parse(json) as string[]));
    return list;
  }
}
