// This is the format of the column `history.before`.
import type { HttpService } from "../model/http-service.ts";
import type { ClusterNode, Group } from "../model/node.ts";
import type { Settings } from "../model/settings/settings.ts";
import type { StoredEntry } from "../model/site-files.ts";
import type { Packed, PackedEntry, Packer } from "./contents/pack.ts";

/** A node as it was before a change. The SSH keys of removed nodes are stored separately, in `removed_nodes`. */
export type FormerNode = Omit<ClusterNode, "id" | "sshPublicKey">;

/** The data needed to undo one change: the previous value of each changed object, or undefined if it did not exist. */
export type Before = {
  nodes: readonly (readonly [machineId: string, node: FormerNode | undefined])[];
  groups: readonly (readonly [name: string, group: Group | undefined])[];
  /** The previous values of HTTP services. History records from earlier releases do not have this field. */
  services?: readonly (readonly [name: string, service: HttpService | undefined])[];
  siteFiles?: readonly (readonly [path: string, entry: StoredEntry | undefined])[];
};

type Pairs<Value> = readonly (readonly [key: string, value: Value | undefined])[];

/** The undo data as it is stored, with digests in place of long files. */
export type PackedBefore = Pick<Before, "services"> & {
  nodes: Pairs<Packed<FormerNode>>;
  groups: Pairs<Packed<Group>>;
  siteFiles?: Pairs<PackedEntry>;
};

export function packBefore(before: Before, packer: Packer): PackedBefore {
  return {
    ...before,
    nodes: packPairs(before.nodes, packer),
    groups: packPairs(before.groups, packer),
    siteFiles: (before.siteFiles ?? []).map(([path, entry]) => [path, entry && packer.entry(entry)] as const),
  };
}

function packPairs<Owner extends { settings?: Settings }>(
  pairs: Pairs<Owner>,
  packer: Packer,
): Pairs<Packed<Owner>> {
  return pairs.map(([key, owner]) => [key, owner && packer.owner(owner)]);
}

/** Serializes the undo data as JSON. */
export function beforeText({ nodes, groups, services = [], siteFiles = [] }: PackedBefore): string {
  return JSON.stringify({ ...(siteFiles.length > 0 && { siteFiles }), groups, services, nodes }, asJson);
}

export function parseBefore(text: string): PackedBefore {
  return JSON.parse(text, fromJson) as PackedBefore;
}

/** JSON replacer that encodes DHCP option bytes as hex. It reads `this[key]`, because `value` is already the result of `toJSON`. */
function asJson(this: unknown, key: string, value: unknown): unknown {
  const original = (this as Record<string, unknown>)[key];
  return original instanceof Uint8Array ? { hex: Buffer.from(original).toString("hex") } : value;
}

function fromJson(key: string, value: unknown): unknown {
  const hex = key === "value" ? (Object(value) as { hex?: unknown }).hex : undefined;
  return typeof hex === "string" ? new Uint8Array(Buffer.from(hex, "hex")) : value;
}
