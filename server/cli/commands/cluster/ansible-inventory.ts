import type { GroupResponse, NodeResponse } from "../../../state/model/responses/nodes.ts";
import { hostKeyOption } from "../../../state/model/ssh-options.ts";

type Node = Pick<
  NodeResponse,
  "name" | "ip" | "runningIp" | "macs" | "groups" | "effectiveImage" | "sshHostKey"
>;
type Group = Pick<GroupResponse, "name" | "groups">;
type Members = { hosts: string[]; children: string[] };

const allVars = { ansible_user: "root" };

/** Returns what an inventory script prints for `--list`. With `_meta`, Ansible never calls the script with `--host`. */
export function scriptInventory(nodes: readonly Node[], groups: readonly Group[]): object {
  const all = { hosts: nodes.map(({ name }) => name), vars: allVars };
  return { all, ...Object.fromEntries(membersOf(nodes, groups)), _meta: { hostvars: hostVars(nodes) } };
}

/** Returns the structure of an inventory file, which has maps where a script prints lists. */
export function fileInventory(nodes: readonly Node[], groups: readonly Group[]): object {
  const asMap = (names: readonly string[]): object => Object.fromEntries(names.map((name) => [name, {}]));
  const children = [...membersOf(nodes, groups)].map(
    ([name, members]) => [name, { hosts: asMap(members.hosts), children: asMap(members.children) }] as const,
  );
  return { all: { vars: allVars, hosts: hostVars(nodes), children: Object.fromEntries(children) } };
}

function membersOf(nodes: readonly Node[], groups: readonly Group[]): Map<string, Members> {
  const members = new Map(
    groups.map(({ name }): [string, Members] => [groupName(name), { hosts: [], children: [] }]),
  );
  for (const node of nodes)
    for (const group of node.groups) members.get(groupName(group))?.hosts.push(node.name);
  for (const { name, groups: parents = [] } of groups)
    for (const parent of parents) members.get(groupName(parent))?.children.push(groupName(name));
  return members;
}

/** Ansible wants the name of a variable, and has its own group `ungrouped`. Our names have no underscores, so they stay distinct. */
function groupName(name: string): string {
  return name.replace(/^(?=\d|ungrouped$)/, "_").replaceAll("-", "_");
}

function hostVars(nodes: readonly Node[]): object {
  return Object.fromEntries(
    nodes.map((node) => {
      // `ansible_ssh_common_args` would be shorter, but it would replace the one in which a site names its jump host.
      const trust = `-o IgnoreUnknown=KnownHostsCommand -o '${hostKeyOption(node)}'`;
      const vars = {
        ansible_host: node.runningIp ?? node.ip,
        ansible_ssh_extra_args: trust,
        ansible_scp_extra_args: trust,
        ansible_sftp_extra_args: trust,
        provision_macs: node.macs,
        provision_image: node.effectiveImage,
      };
      return [node.name, vars] as const;
    }),
  );
}
