import type { Directory } from "../../state/model/directory.ts";
import { hasTlsInitrd, type ImageVersion } from "../../state/model/image.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import type { NodeTable } from "../../state/store/node-table.ts";
import type { NodeTables } from "../../state/store/node-tables.ts";

export type ExchangesDeps = {
  directory: Directory;
  nodeTables: NodeTables;
  requireTls: boolean;
  /** Returns a further reason against plain text, which the setting `allowPlainBoot` does not override. */
  otherRefusal?: (node: ClusterNode) => string | undefined;
};

/**
 * Decides which nodes may still exchange their secrets with the head in plain text. A node loses that right with its first boot over TLS,
 * because an attacker could otherwise ask for the plain exchange in its name.
 */
export class Exchanges {
  readonly #deps: ExchangesDeps;
  readonly #usedTls: NodeTable<"tls">;

  constructor(deps: ExchangesDeps) {
    this.#deps = deps;
    this.#usedTls = deps.nodeTables.declare("node_exchanges", { keptOnRemoval: "session" });
  }

  hasUsedTls({ id }: ClusterNode): boolean {
    return this.#usedTls.has(id);
  }

  /** Records that the node boots with TLS. The record is on disk when the promise resolves. */
  async recordTls(node: ClusterNode): Promise<void> {
    if (!this.hasUsedTls(node)) await this.#usedTls.save([[node.id, "tls"]]);
  }

  /** Returns why the node may not use plain text, or undefined if it may. */
  plainTextRefusal(node: ClusterNode): string | undefined {
    const { directory, requireTls, otherRefusal } = this.#deps;
    if (requireTls) return "requireTls is true in the head's configuration";
    const other = otherRefusal?.(node);
    if (other !== undefined || !this.hasUsedTls(node)) return other;
    return effectiveSettings(node, directory).allowPlainBoot === true
      ? undefined
      : "the node has used TLS before and does not have the setting allowPlainBoot=true";
  }

  /** Returns why the node may not boot this image version, or undefined if it may. */
  imageRefusal(node: ClusterNode, image: ImageVersion): string | undefined {
    const refusal = hasTlsInitrd(image) ? undefined : this.plainTextRefusal(node);
    return refusal && `image ${image.name}@${image.version} was built without TLS, but ${refusal}`;
  }
}
