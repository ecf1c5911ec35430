import type { ValidationError } from "../lib/errors.ts";
import { type ClusterNode, isNodeName } from "../model/node.ts";
import type { Templates } from "../template/engine.ts";
import type { NodeView } from "./view.ts";

type Kept = { run: unknown; nodes: readonly ClusterNode[]; head: string; content: Uint8Array };

/**
 * Caches the files that list all nodes and are the same on each. With 10,000 nodes, rendering one takes longer than the
 * rest of a boot, so it is reused until the inventory or its template changes.
 */
export class ClusterFiles {
  readonly #kept = new Map<string, Kept>();
  #checked: { nodes: readonly ClusterNode[]; faults: readonly ValidationError[] } | undefined;

  /** What would make such a file say something else than it should. */
  faults(nodes: readonly ClusterNode[]): readonly ValidationError[] {
    if (this.#checked?.nodes !== nodes) this.#checked = { nodes, faults: faultsOf(nodes) };
    return this.#checked.faults;
  }

  /** `nodes` is what the view's `nodes` are made of. */
  content(templates: Templates, template: string, view: NodeView, nodes: readonly ClusterNode[]): Uint8Array {
    const run = templates.compiled(template);
    const head = JSON.stringify([view.head, view.domain]);
    const kept = this.#kept.get(template);
    if (kept?.run === run && kept.nodes === nodes && kept.head === head) return kept.content;
    // Nothing of a single node's is in sight: the next node is given the same file.
    const { domain } = view;
    const content = Buffer.from(run({ head: view.head, domain, nodes: view.nodes }));
    this.#kept.set(template, { run, nodes, head, content });
    return content;
  }
}

function faultsOf(nodes: readonly ClusterNode[]): ValidationError[] {
  const faults: ValidationError[] = [];
  for (const { name, sshPublicKey } of nodes) {
    if (!isNodeName(name)) faults.push({ path: ["nodes"], message: `invalid host name: ${name}` });
    if (!isPublicKey(sshPublicKey))
      faults.push({ path: [name, "sshPublicKey"], message: "not a valid OpenSSH Ed25519 public key" });
  }
  return faults;
}

function isPublicKey(text: string): boolean {
  return /^ssh-ed25519 [A-Za-z0-9+/]+=*(?: [^\n]*)?\n?$/.test(text);
}
