import type { DescribedNode, Description } from "../../../model/description.ts";
import { type DhcpOption, type Group, isNodeName } from "../../../model/node.ts";

/** An item of the imported file that was skipped or changed, and the reason. */
export type LeftOut = { line: number; what: string; why: string };

/** The result of an import: the nodes and groups, and the skipped items in line order. */
export type Imported = { description: Description; leftOut: readonly LeftOut[] };

/** Collects what an importer reads. */
export class ImportNotes {
  readonly #nodes = new Map<string, DescribedNode>();
  readonly #groups = new Map<string, Group>();
  readonly #leftOut: LeftOut[] = [];
  readonly #seen = new Set<string>();

  leave(line: number, what: string, why: string): void {
    // What a profile says of all its nodes is met with each of them.
    const key = JSON.stringify([line, what, why]);
    if (!this.#seen.has(key)) this.#leftOut.push({ line, what, why });
    this.#seen.add(key);
  }

  node(name: string): DescribedNode | undefined {
    return this.#nodes.get(name);
  }

  hasGroup(name: string): boolean {
    return this.#groups.has(name);
  }

  setNode(node: DescribedNode): void {
    this.#nodes.set(node.name, node);
  }

  setGroup(group: Group): void {
    this.#groups.set(group.name, group);
  }

  /** Of a group that there is; one of the same number that was set before gives way. */
  addOption(groupName: string, option: DhcpOption): void {
    const group = this.#groups.get(groupName);
    if (group === undefined) return;
    const others = (group.options ?? []).filter(({ code }) => code !== option.code);
    const options = [...others, option].sort((left, right) => left.code - right.code);
    this.#groups.set(groupName, { ...group, options });
  }

  /**
   * The name as a node may have it: lower case, without its domain. What is changed is noted; undefined for one that cannot be a node's, which is noted too.
   */
  nodeName(line: number, text: string): string | undefined {
    const name = text.split(".")[0]?.toLowerCase().replaceAll("_", "-") ?? "";
    if (!isNodeName(name) || name === "all") {
      this.leave(
        line,
        text,
        'is not a valid node name: use up to 63 lower-case letters, digits and hyphens, with no hyphen at either end; "all" is reserved',
      );
      return undefined;
    }
    if (name !== text)
      this.leave(
        line,
        text,
        `renamed to ${name}: node names are lower-case host names without a domain, which is set in the head's configuration`,
      );
    return name;
  }

  /** The name as a group may have it; `undefined` as with `nodeName`. */
  groupName(line: number, text: string): string | undefined {
    const name = text
      .toLowerCase()
      .replaceAll(/[^a-z0-9]+/g, "-")
      .replaceAll(/^-|-$/g, "");
    if (!isNodeName(name) || name === "all") {
      this.leave(
        line,
        text,
        'is not a valid group name: use up to 63 lower-case letters, digits and hyphens; "all" is reserved',
      );
      return undefined;
    }
    if (name !== text) this.leave(line, text, `the group is renamed to ${name}`);
    return name;
  }

  result(): Imported {
    return {
      description: { groups: [...this.#groups.values()], nodes: [...this.#nodes.values()] },
      leftOut: this.#leftOut.toSorted((one, other) => one.line - other.line),
    };
  }
}

/** A name for a machine that has none in its file, made of its address or port. */
export function madeName({ ip, macs }: Pick<DescribedNode, "ip" | "macs">): string | undefined {
  if (ip !== undefined) return `node-${ip.replaceAll(".", "-")}`;
  return macs[0] === undefined ? undefined : `node-${macs[0].replaceAll(":", "")}`;
}
