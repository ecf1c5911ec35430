import { z } from "zod";
import { described } from "../../base/lib/described.ts";
import { parseSubnet } from "../../base/lib/ipv4.ts";
import { parseIpv6 } from "../../base/lib/ipv6.ts";
import { parsed, section, toggle } from "./field-types.ts";

/** One entry must not allow a whole site. */
const leastPrefixBits = 24;

const allowedHost = parsed((text) => {
  const isHost = /^[a-z\d][\w.-]*$/i.test(text) || parseIpv6(text) !== undefined;
  return isHost || (parseSubnet(text)?.bits ?? 0) >= leastPrefixBits ? text : undefined;
}, `a host name, an IP address or a subnet from /${leastPrefixBits} to /30`);

/** The key `testCluster`. */
export const testClusterSchema = section({
  allowHosts: described(
    z.array(allowedHost).default([]),
    `The virtual BMCs, switches and servers that belong to the test: host names, IP addresses, or subnets from /${leastPrefixBits} to /30.`,
  ),
  allowPowerPrograms: described(
    z.array(z.string()).default([]),
    "The values of the setting `bmc.command` that the head may run.",
  ),
  allowNotifications: toggle(false, "Whether the head runs `notifications.command`."),
  absentServers: described(
    z.array(z.string()).default([]),
    "The nodes that serve mounts but have no virtual machine, so that other nodes do not wait for them. The lab and Vagrant write this key.",
  ),
});
