import type { Ipv4 } from "../../base/lib/ipv4.ts";
import type { Directory } from "./directory.ts";
import type { ClusterNode } from "./node.ts";

/** The name and the address with which a node has booted. */
export type BootValues = Pick<ClusterNode, "name" | "ip">;

/**
 * The running nodes whose name or address has changed in the inventory. Each keeps both until it boots, and no other node gets them
 * meanwhile. An instance never changes, so results can be cached by it.
 */
export class RunningNodes {
  static readonly none = new RunningNodes(new Map(), new Map());

  readonly #values: ReadonlyMap<number, BootValues>;
  readonly #idByName: ReadonlyMap<string, number>;
  readonly #idByIp: ReadonlyMap<Ipv4, number>;
  readonly #addressed = new WeakMap<readonly ClusterNode[], Directory>();
  readonly #hosts = new WeakMap<readonly ClusterNode[], readonly ClusterNode[]>();

  /** `values` is by node ID. `idByName` has the former names that still lead to their nodes. */
  constructor(values: ReadonlyMap<number, BootValues>, idByName: ReadonlyMap<string, number>) {
    this.#values = values;
    this.#idByName = idByName;
    this.#idByIp = new Map([...values].map(([id, { ip }]) => [ip, id]));
  }

  /** Returns a node with the name and the address that it uses now. */
  of(node: ClusterNode): ClusterNode {
    const values = this.#values.get(node.id);
    return values === undefined ? node : { ...node, ...values };
  }

  /** Returns the ID of the changed node that runs with an address. */
  idAt(ip: Ipv4): number | undefined {
    return this.#idByIp.get(ip);
  }

  /** Returns the ID of the node that still runs with a former name. */
  idNamed(name: string): number | undefined {
    return this.#idByName.get(name);
  }

  /** Returns the host names that lead to a node, first the one that it uses. It has none while another node has its address. */
  namesOf(node: ClusterNode): string[] {
    const { id, name, ip } = this.of(node);
    if ((this.idAt(ip) ?? id) !== id) return [];
    return [
      ...(this.idNamed(name) === id ? [name] : []),
      ...(this.#idByName.has(node.name) ? [] : [node.name]),
    ];
  }

  /** Returns one entry for each host name of the nodes, with the address that it leads to. */
  hosts(nodes: readonly ClusterNode[]): readonly ClusterNode[] {
    if (this.#values.size === 0) return nodes;
    return this.#hosts.getOrInsertComputed(nodes, () =>
      nodes.flatMap((node) => this.namesOf(node).map((name) => ({ ...this.of(node), name }))),
    );
  }

  /** Returns the inventory with the addresses that are in use. The names stay, because the site's templates may refer to them. */
  addressed(directory: Directory): Directory {
    if (this.#values.size === 0) return directory;
    const withIp = (node: ClusterNode): ClusterNode =>
      this.#values.has(node.id) ? { ...node, ip: this.of(node).ip } : node;
    const found = (node: ClusterNode | undefined): ClusterNode | undefined => node && withIp(node);
    return this.#addressed.getOrInsertComputed(directory.nodes(), (stored) => {
      const nodes = stored.map(withIp);
      return {
        ...directory,
        nodes: () => nodes,
        byId: (id) => found(directory.byId(id)),
        byName: (name) => found(directory.byName(name)),
      };
    });
  }
}
