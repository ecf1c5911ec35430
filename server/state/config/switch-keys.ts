import { z } from "zod";
import { described, optional } from "../../base/lib/described.ts";
import { absolutePath, amount, ipv4, port } from "./field-types.ts";

const switchName = z
  .string()
  .regex(
    /^[A-Za-z0-9][\w.-]{0,62}$/,
    "expected a name of up to 63 letters, digits, dots, hyphens and underscores",
  );

const networkSwitch = z.strictObject({
  address: described(ipv4.clone(), "The address of its SNMP agent."),
  port: described(port.default(161), "The UDP port of that agent."),
  credentials: described(
    absolutePath.clone(),
    "A YAML file that other users cannot read. It has `community` for SNMP v2c, or `user` and its passwords for v3.",
  ),
  maxMacs: described(
    amount("a number of MAC addresses", 1, 1000).default(4),
    "A port with more MAC addresses is an uplink, and identifies no machine.",
  ),
  portNumbers: described(
    z.enum(["auto", "bridge", "interface"]).default("auto"),
    "What the port numbers in its MAC table are: bridge ports, as the standard requires, or interface indexes. `auto` tests both against its links, and refuses the table in doubt.",
  ),
  vlans: optional(
    z
      .array(amount("a VLAN ID", 1, 4094))
      .min(1, "must have at least one VLAN")
      .max(16, "must have at most 16 VLANs"),
    "The VLANs to read, for a switch with one MAC table for each VLAN, such as a Cisco Catalyst.",
  ),
});

export const switchKeys = {
  switches: described(
    z.record(switchName, networkSwitch).default({}),
    "The switches whose MAC tables the head reads by SNMP, by name. A node's `relayPort`, such as `sw1/Gi1/0/7`, names one of their ports.\nSee: provision help discover",
    { sw1: { address: "10.16.0.2", credentials: "/etc/provision/snmp.yaml" } },
  ),
};
