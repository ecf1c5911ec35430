import type { ValidationError } from "../../../base/lib/errors.ts";
import { type ClusterNode, isNodeName } from "../../../state/model/node.ts";
import type { Templates } from "../../../base/template/engine.ts";
import type { HostsView } from "./view.ts";

/** Everything that the text of a file depends on. */
type Source = { run: (view: object) => string; nodes: readonly ClusterNode[]; head: string };

/**
 * Caches the files that list all nodes and are the same on each. With 10,000 nodes, rendering one takes longer than the
 * rest of a boot, so it is reused until the inventory or its template changes.
 */
export class ClusterFiles {
  readonly #kept = new Map<string, Source & { content: Uint8Array }>();
  readonly #preparing = new Map<string, Source & { done: Promise<void> }>();
  #checked: { nodes: readonly ClusterNode[]; faults: readonly ValidationError[] } | undefined;

  /** What would make such a file say something else than it should. */
  faults(nodes: readonly ClusterNode[]): readonly ValidationError[] {
    if (this.#checked?.nodes !== nodes) this.#checked = { nodes, faults: faultsOf(nodes) };
    return this.#checked.faults;
  }

  /** `nodes` is what the view's `nodes` are made of. */
  content(
    templates: Templates,
    template: string,
    view: HostsView,
    nodes: readonly ClusterNode[],
  ): Uint8Array {
    const source = sourceOf(templates, template, view, nodes);
    const kept = this.#kept.get(template);
    if (kept !== undefined && isSame(kept, source)) return kept.content;
    const content = Buffer.from(source.run(view));
    this.#kept.set(template, { ...source, content });
    return content;
  }

  /** Renders a file for `content` without holding up the event loop. Concurrent callers share the work. */
  async prepare(
    templates: Templates,
    template: string,
    view: HostsView,
    nodes: readonly ClusterNode[],
  ): Promise<void> {
    const source = sourceOf(templates, template, view, nodes);
    let preparing = this.#preparing.get(template);
    if (preparing === undefined || !isSame(preparing, source)) {
      const done = templates
        .renderInSlices(template, view)
        .then((text) => void this.#kept.set(template, { ...source, content: Buffer.from(text) }));
      this.#preparing.set(template, (preparing = { ...source, done }));
    }
    await preparing.done;
  }
}

function sourceOf(
  templates: Templates,
  template: string,
  view: HostsView,
  nodes: readonly ClusterNode[],
): Source {
  return { run: templates.compiled(template), nodes, head: JSON.stringify([view.head, view.domain]) };
}

function isSame(one: Source, other: Source): boolean {
  return one.run === other.run && one.nodes === other.nodes && one.head === other.head;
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
