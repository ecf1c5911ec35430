import { mapInSlices, pacer } from "../../base/lib/slices.ts";
import type { Boot, NodeState } from "../model/boot-record.ts";
import type { JobRules } from "../model/job-rules.ts";
import { type Identifiers, identifierKinds, ownIdentifiersOf } from "../model/machine-identifiers.ts";
import type { NodeSecret } from "../model/node-secret.ts";
import type { ClusterNode, SshHostKey } from "../model/node.ts";
import { isOff } from "../model/phase.ts";
import type { Database } from "./database.ts";
import type { NewNode } from "./node-store.ts";
import type { KeptOnRemoval, NodeTables } from "./node-tables.ts";
import { onConflict, type Write } from "./statements.ts";

/** This record describes a machine at the time of its node's removal. `change` is the number of the removal in the history. */
export type RemovedMachine = Identifiers & {
  name: string;
  sshPublicKey: string;
  change: number;
  wasUp: boolean;
  wasOff?: boolean;
  /** False if the machine has never started a system. */
  hasRun?: boolean;
  isDrained: boolean;
  /** True if a rotation has retired `sshPublicKey`, and with it the machine's credentials. */
  isKeyRetired?: boolean;
};

/** The prefixes of the keys in `settings` under which the records of removed nodes are kept. */
const groups = {
  "removed-machine": "machine",
  "removed-reports": "session",
  "removed-secrets": "secret",
} as const satisfies Record<string, KeptOnRemoval>;

type Group = keyof typeof groups;

/** A table whose JSON column is kept. `keptPart` is an SQL expression. */
type KeptTable = {
  name: string;
  column: string;
  keptOnRemoval: KeptOnRemoval;
  keptPart?: string | undefined;
};

/** The tracker writes this table together with the timeline, so it is not a declared one. */
const hardwareTable: KeptTable = { name: "node_hardware", column: "hardware", keptOnRemoval: "session" };

/** A node's phase, its latest boot, and the image version that it runs. */
export type LastBoot = { state?: NodeState; boot?: Boot | undefined; image?: string | undefined };

/** The records of a removed node, by table name. `session` has what the head needs to accept its running system again. */
export type KeptRecords = Record<string, unknown> & {
  session?: { nodeId: number; lastBoot: LastBoot };
  secret?: Omit<NodeSecret, "nodeId">;
  /** True if the request did not have the former host key. The node then needs new credentials, and enrolls its TPM again. */
  isRevoked?: boolean;
};

/** A node that is added for a removed machine. With `records.session`, it gets its former ID. */
export type Return = { node: NewNode; records: KeptRecords };

/** A node that is being removed. */
export type Removal = { node: ClusterNode; wasUp: boolean; hasRun: boolean; lastBoot: LastBoot | undefined };

const secret = `json((select json_object('bootNonce', boot_nonce, 'spentOn', spent_on, 'credentialDigest', credential_digest)
  from node_secrets where node_id = nodes.id))`;

/** Copies a node's rows into one JSON object, and merges the first parameter with it. `json_patch` drops the nulls of absent rows. */
function keepSql(group: Group, tables: readonly KeptTable[]): string {
  const values = tables
    .filter(({ keptOnRemoval }) => keptOnRemoval === groups[group])
    .map(
      ({ name, column, keptPart = column }) =>
        `'${name}', json((select ${keptPart} from ${name} where node_id = nodes.id and json_valid(${column})))`,
    );
  if (group === "removed-secrets") values.push(`'secret', ${secret}`);
  return `insert into settings (key, value) select '${group}/' || machine_id, json_patch(?, json_object(${values.join(", ")}))
    from nodes where id = ? ${onConflict("key", ["value"])}`;
}

const restoreSql = ({ name, column }: KeptTable): string =>
  `insert into ${name} (node_id, ${column}) select id, ? from nodes where name = ?`;
const restoreSecret =
  "insert into node_secrets (node_id, boot_nonce, spent_on, credential_digest) select id, ?, ?, ? from nodes where name = ?";
const forget = "delete from settings where key = ?";
export const replaceRemovedKey =
  "update removed_nodes set ssh_private_key = ?, ssh_public_key = ? where machine_id = ?";
export const markKeyRetired =
  "update settings set value = json_set(value, '$.machine.isKeyRetired', json('true')) where key = 'removed-machine/' || ?";

/** Deletes the sessions of the nodes that no rollback can bring back. It must run before their host keys are deleted. */
export const forgetSessions: readonly Write[] = ["removed-reports", "removed-secrets"].map((group) => ({
  sql: `delete from settings where key in (select '${group}/' || machine_id from removed_nodes where change < (select min(number) from history))`,
  rows: [[]],
}));

export function hasFormerKey(node: NewNode, machine: RemovedMachine | undefined): boolean {
  return machine?.sshPublicKey.trim() === node.sshHostKey.publicKey.trim();
}

/** Only a node that is requested with its valid former host key, as in a rollback, continues its session. Otherwise its credentials stay revoked. */
export function continuesSession(node: NewNode, machine: RemovedMachine | undefined): boolean {
  return hasFormerKey(node, machine) && machine?.isKeyRetired !== true;
}

/** Keeps the records of removed nodes by machine ID, and gives them back when a machine returns. */
export class RemovedMachines {
  readonly #database: Database;
  readonly #nodeTables: NodeTables;
  #machines = new Map<string, RemovedMachine>();
  /** The ID of the machine that had each identifier last. */
  #byIdentifier = new Map<string, string>();

  constructor(database: Database, nodeTables: NodeTables) {
    this.#database = database;
    this.#nodeTables = nodeTables;
  }

  async load(): Promise<void> {
    const prefix = "removed-machine/";
    const machines = new Map<string, RemovedMachine>();
    const query = this.#database.db.selectFrom("settings").selectAll().where("key", "<", "removed-machine0");
    const pause = pacer();
    for (let last: string | undefined = prefix; last !== undefined; await pause()) {
      const rows: { key: string; value: string }[] = await query
        .where("key", ">", last)
        .orderBy("key")
        .limit(1000)
        .execute();
      for (const { key, value } of rows) {
        const { machine, job_rules: rules } = this.#database.parse(value) as {
          machine: RemovedMachine;
          job_rules?: JobRules;
        };
        machines.set(key.slice(prefix.length), { ...machine, isDrained: rules?.drained !== undefined });
      }
      last = rows.at(-1)?.key;
    }
    const byIdentifier = new Map<string, string>();
    for (const [id, machine] of machines) {
      for (const identifier of identifierKinds.flatMap(({ of }) => of(machine)))
        if ((machines.get(byIdentifier.get(identifier) ?? "")?.change ?? 0) < machine.change)
          byIdentifier.set(identifier, id);
    }
    [this.#machines, this.#byIdentifier] = [machines, byIdentifier];
  }

  of(machineId: string): RemovedMachine | undefined {
    return this.#machines.get(machineId);
  }

  /** Returns the ID of the removed machine that has these identifiers. */
  find(node: Identifiers): string | undefined {
    const own = ownIdentifiersOf(node);
    // Another machine may be on the same switch port now, so the port counts only if nothing else is known.
    const identifiers = own.length > 0 ? own : identifierKinds.flatMap(({ of }) => of(node));
    // A NIC may have moved to a machine with another serial number.
    const fits = ({ serial = node.serial }: Partial<Identifiers> = {}): boolean =>
      serial === (node.serial ?? serial);
    return identifiers.flatMap((each) => this.#byIdentifier.get(each) ?? []).find((id) => fits(this.of(id)));
  }

  /** Returns the machine IDs of all removed nodes, including those that an earlier release has removed. */
  async machineIds(): Promise<string[]> {
    const rows = await this.#database.db.selectFrom("removed_nodes").select("machine_id").execute();
    return [...new Set([...this.#machines.keys(), ...rows.map((row) => row.machine_id)])];
  }

  /** Replaces the host keys that a rollback would give to these machines. Call it inside the inventory's `exclusive`. */
  async retireHostKeys(machineIds: readonly string[], makeKey: () => SshHostKey): Promise<void> {
    if (machineIds.length === 0) return;
    const keys = await mapInSlices(machineIds, (id) => {
      const { privateKey, publicKey } = makeKey();
      return [privateKey, publicKey, id];
    });
    await this.#database.write([
      { sql: replaceRemovedKey, rows: keys },
      { sql: markKeyRetired, rows: machineIds.map((id) => [id]) },
    ]);
    await this.load();
  }

  /** Returns the writes that keep the records of these nodes. They must run before the nodes are deleted. */
  async writesOfRemovals(removals: readonly Removal[], change: number): Promise<Write[]> {
    const write = async (group: Group, fields: (removal: Removal) => object): Promise<Write> => ({
      sql: keepSql(group, this.#keptTables()),
      rows: await mapInSlices(removals, (each) => [JSON.stringify(fields(each)), each.node.id]),
    });
    return [
      await write(
        "removed-machine",
        ({
          node: { name, sshPublicKey, macs, serial, uuid, clientIds, relayPort },
          wasUp,
          hasRun,
          lastBoot,
        }) => ({
          machine: {
            name,
            sshPublicKey,
            macs,
            serial,
            uuid,
            clientIds,
            relayPort,
            change,
            wasUp,
            hasRun,
            wasOff: isOff(lastBoot?.state?.phase),
          },
        }),
      ),
      await write("removed-reports", ({ node, lastBoot = {} }) => ({
        session: { nodeId: node.id, lastBoot },
      })),
      await write("removed-secrets", () => ({})),
    ];
  }

  /** Returns the new nodes that are removed machines, with their records. */
  async returnsOf(added: readonly NewNode[]): Promise<Return[]> {
    const returns: Return[] = [];
    const pause = pacer();
    for (const node of added.filter(({ machineId }) => this.#machines.has(machineId))) {
      const records = await this.#read("removed-machine", node);
      if (continuesSession(node, this.of(node.machineId)))
        Object.assign(
          records,
          await this.#read("removed-reports", node),
          await this.#read("removed-secrets", node),
        );
      else records.isRevoked = true;
      returns.push({ node, records });
      await pause();
    }
    return returns;
  }

  /** Returns the writes that give these nodes their records. They must run after the nodes are inserted. */
  async writesOfReturns(returns: readonly Return[]): Promise<Write[]> {
    const writes: Write[] = [];
    for (const table of this.#keptTables()) {
      const having = returns.filter(({ records }) => records[table.name] !== undefined);
      const rows = await mapInSlices(having, ({ node, records }) => [
        JSON.stringify(records[table.name]),
        node.name,
      ]);
      writes.push({ sql: restoreSql(table), rows });
    }
    const secrets = returns.flatMap(({ node, records: { secret: kept } }) =>
      kept === undefined
        ? []
        : [[kept.bootNonce, kept.spentOn ?? null, kept.credentialDigest ?? null, node.name]],
    );
    const keys = returns.flatMap(({ node }) =>
      Object.keys(groups).map((group) => [`${group}/${node.machineId}`]),
    );
    const revoked = returns.flatMap(({ node, records }) => (records.isRevoked ? [[node.machineId]] : []));
    for (const { table, options } of this.#nodeTables.declared.byMachine)
      if (options.isRevocable)
        writes.push({ sql: `delete from ${table.name} where machine_id = ?`, rows: revoked });
    return [...writes, { sql: restoreSecret, rows: secrets }, { sql: forget, rows: keys }];
  }

  #keptTables(): KeptTable[] {
    const declared = this.#nodeTables.declared.byNode.map(
      ({ table, options: { keptOnRemoval, keptPart } }) => ({
        name: table.name,
        column: "value",
        keptOnRemoval,
        keptPart,
      }),
    );
    return [hardwareTable, ...declared.filter(({ keptOnRemoval }) => keptOnRemoval !== "nothing")];
  }

  async #read(group: Group, { machineId }: NewNode): Promise<KeptRecords> {
    const query = this.#database.db
      .selectFrom("settings")
      .select("value")
      .where("key", "=", `${group}/${machineId}`);
    return this.#database.parse((await query.executeTakeFirst())?.value ?? "{}") as KeptRecords;
  }
}
