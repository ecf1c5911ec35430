import { renderConfigFile } from "../../server/state/config/template.ts";

/** Keys that the comments of the configuration file do not describe individually. */
const additions: Readonly<Record<string, string>> = {
  "networks[].subnet": "The subnet in CIDR notation. Subnets must not overlap.",
  "networks[].sharedNetwork": "The name of the subnet's L2 segment.",
  "networks[].wire": "An alias of `sharedNetwork`.",
  "networks[].pool": "The address ranges for unknown machines. Without a pool, only nodes get addresses.",
  "networks[].router": "The default gateway in this subnet.",
  "networks[].dns": "Overrides `dns` in this subnet.",
  "networks[].domain": "Overrides `domain` in this subnet.",
  "networks[].leaseSeconds": "Overrides `leaseSeconds` in this subnet.",
  "networks[].cache": "The rack cache for the nodes of this subnet. The global `cache` is not inherited.",
  "networks[].options": "DHCP options for this subnet. Each overrides the same option in `options`.",
  "networkServices.dnsRecords.NAME.addresses": "The IPv4 and IPv6 addresses of the name.",
  "networkServices.dnsRecords.NAME.cname": "Makes the name an alias of another host in `domain`.",
  "networkServices.dnsRecords.NAME.srv": "The servers of a name such as `_ldap._tcp`.",
  "networkServices.dnsRecords.NAME.srv[].target":
    "The server's host name. A name without a dot is in `domain`.",
  "networkServices.dnsRecords.NAME.srv[].port": "The server's port.",
  "networkServices.dnsRecords.NAME.srv[].priority": "Clients try the lowest priority first.",
  "networkServices.dnsRecords.NAME.srv[].weight":
    "The share of clients among servers with the same priority.",
  "api.tls.certificate": "The PEM file with the certificate, followed by any intermediate certificates.",
  "api.tls.key": "The PEM file with the unencrypted private key.",
  "ports.dhcp": "The UDP port of the DHCP server.",
  "ports.bootServer": "The UDP port of the PXE boot server.",
  "ports.tftp": "The UDP port for TFTP requests.",
  "ports.http": "The TCP port for boot files and agent reports, and the UDP port for heartbeats.",
  "ports.logs": "The TCP port to which nodes send their journals.",
  "ports.nfs": "The TCP port of the NFS server.",
};

/**
 * Returns the Markdown description of each configuration key, by path. They come from the comments in the file that `provision init`
 * writes, in which a line of the form `name: text` describes a nested key.
 */
export function configDescriptions(paths: readonly string[]): Record<string, string> {
  const descriptions = { ...additions };
  const file = renderConfigFile({ interface: "eth1", address: "10.0.1.1", subnet: "10.0.1.0/24" });
  for (const block of file.trim().split("\n\n").slice(1)) {
    const lines = block.split("\n").map((line) => line.replace(/^# /, ""));
    // The YAML follows the comment, and only its first line is not indented.
    const yamlAt = lines.findLastIndex((line) => !line.startsWith(" "));
    const key = lines[yamlAt]?.split(":")[0] ?? "";
    let path = key;
    for (const line of lines.slice(0, yamlAt)) {
      const [, name, text = ""] = /^(\w+): (.*)/.exec(line) ?? [];
      const nested = [`${key}.${name}`, `${key}.NAME.${name}`].find((each) => paths.includes(each));
      path = nested ?? path;
      descriptions[path] = append(descriptions[path], nested === undefined ? line : text);
    }
  }
  return descriptions;
}

/** Joins wrapped lines, but keeps the rows of an aligned list of values on separate lines. */
function append(text: string | undefined, line: string): string {
  if (text === undefined) return line.charAt(0).toUpperCase() + line.slice(1);
  const [, value, meaning] = /^ {2}(\S+) {2,}(.*)/.exec(line) ?? [];
  if (value !== undefined) return `${text}<br>\`${value}\`: ${meaning}`;
  const endsInRow = /<br>`[^<]*$/.test(text);
  return `${text}${endsInRow ? "<br>" : " "}${line.trim()}`;
}
