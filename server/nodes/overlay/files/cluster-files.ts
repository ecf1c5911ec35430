import type { ValidationError } from "../../../base/lib/errors.ts";
import { type ClusterNode, isNodeName } from "../../../state/model/node.ts";
import type { Templates } from "../../../base/template/engine.ts";
import { columnDigest, type ListedInventory } from "./inventory-digests.ts";
import { listedNodes, type NodeView, type OverlayInput } from "./view.ts";

type HostsInventory = ListedInventory & Pick<OverlayInput, "hosts">;

/** Everything that the text of a file depends on. */
type Source = { run: (view: object) => string; digest: string };

/**
 * Caches the files that list all nodes and are the same on each. With 10,000 nodes, rendering one takes longer than the
 * rest of a boot, so it is reused until a name, an address, a host key or its template changes.
 */
export class ClusterFiles {
  readonly #kept = new Map<string, Source & { content: Uint8Array }>();
  #checked: { nodes: readonly ClusterNode[]; errors: readonly ValidationError[] } | undefined;

  /** What would make such a file say something else than it should. */
  errors(nodes: readonly ClusterNode[]): readonly ValidationError[] {
    if (this.#checked?.nodes !== nodes) this.#checked = { nodes, errors: errorsOf(nodes) };
    return this.#checked.errors;
  }

  content(templates: Templates, template: string, view: NodeView, inventory: HostsInventory): Uint8Array {
    const source = { run: templates.compiled(template), digest: hostsDigest(inventory) };
    const kept = this.#kept.get(template);
    if (kept !== undefined && isSame(kept, source)) return kept.content;
    const content = Buffer.from(source.run(hostsView(view, inventory)));
    this.#kept.set(template, { ...source, content });
    return content;
  }
}

/** Returns a text that changes whenever a variable of these files does. */
export function hostsDigest({ nodes, hosts = nodes, head, directory }: HostsInventory): string {
  const listed = listedNodes(hosts, head.name, directory);
  return JSON.stringify(head) + columnDigest(listed, "hosts", (node) => node.toJSON());
}

/** Returns the variables of these files. It has nothing of a single node, and nothing that `hostsDigest` does not cover. */
function hostsView({ head, domain }: NodeView, inventory: HostsInventory): object {
  const listed = listedNodes(inventory.hosts ?? inventory.nodes, head.name, inventory.directory);
  return { head, domain, nodes: listed.map((node) => node.toJSON()) };
}

function isSame(one: Source, other: Source): boolean {
  return one.run === other.run && one.digest === other.digest;
}

function errorsOf(nodes: readonly ClusterNode[]): ValidationError[] {
  const errors: ValidationError[] = [];
  for (const { name, sshPublicKey } of nodes) {
    if (!isNodeName(name)) errors.push({ path: ["nodes"], message: `invalid host name: ${name}` });
    if (!isPublicKey(sshPublicKey))
      errors.push({ path: [name, "sshPublicKey"], message: "not a valid OpenSSH Ed25519 public key" });
  }
  return errors;
}

function isPublicKey(text: string): boolean {
  return /^ssh-ed25519 [A-Za-z0-9+/]+=*(?: [^\n]*)?\n?$/.test(text);
}
