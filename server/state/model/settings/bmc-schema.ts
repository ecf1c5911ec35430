import { z } from "zod";
import { optional } from "../../../base/lib/described.ts";
import { parseIpv4 } from "../../../base/lib/ipv4.ts";
import { lengthError } from "../../../base/lib/limits.ts";
import { countedBmcAddress, parseBmcAddress } from "./bmc-address.ts";
import { choice, flag, mac, oneLine, read, thing, whole, words } from "./field-types.ts";
import { withLargestNumbers } from "./placeholders.ts";

const bmcAddressForms =
  "an address, a host name or an https URL, such as 10.0.9.11, 10.0.9.{ip4} or {name}-bmc";

export const bmc = thing({
  driver: optional(
    choice(["ipmi", "redfish", "wol", "command"]),
    "How the head switches the power. `wol` is Wake-on-LAN. Default: `ipmi`, or `redfish` if the address is a URL.",
  ),
  address: optional(
    z
      .string({ error: `expected ${bmcAddressForms}` })
      .refine(
        (text) =>
          (countedBmcAddress(text) ?? parseBmcAddress(text.replaceAll(/\{(?:name|ip[1-4])\}/g, "1"))) !==
          undefined,
        {
          // A URL with an @ contains a password, which the message must not repeat.
          error: ({ input }) =>
            String(input).includes("@")
              ? "must not contain a user or a password; set bmc.user and bmc.password"
              : (lengthError(input, 253) ?? `${JSON.stringify(input)} is not ${bmcAddressForms}`),
        },
      ),
    "The BMC's address or host name, with an optional port, or the `https://` URL of a Redfish BMC. `{name}` is the node's name, and `{ip1}` to `{ip4}` are the numbers of its address. `10.16.1.11+` counts up over a range of nodes.",
  ),
  port: optional(
    whole(1, 65_535, "a port"),
    "The port. Default: 623 for IPMI, 443 for Redfish, 9 for Wake-on-LAN.",
  ),
  mac: optional(
    mac,
    "The BMC's MAC address, for a node only. With an IPv4 `address`, DHCP gives the BMC that address.",
  ),
  user: optional(oneLine, "The user name."),
  password: optional(
    words(/^(?!\(secret\)$)[^\p{Cc}]{1,256}$/u, "a password on one line", 256),
    "The password. It is never shown, and is exported only on request. On the command line, give it as `@FILE`.",
  ),
  system: optional(
    oneLine,
    "For Redfish, the ID of the system if the BMC manages several. For a command, any text, such as the outlet of a PDU.",
  ),
  cipher: optional(
    whole(1, 17, "a cipher suite"),
    "The IPMI cipher suite. By default, 17 is tried and then 3.",
  ),
  privilege: optional(
    choice(["user", "operator", "administrator"]),
    "The IPMI privilege level. `operator` can switch the power, and `user` can only read it. Default: `administrator`.",
  ),
  kgKey: optional(
    words(
      /^(?:(?:0x)?[\da-f]{40}|0x(?:[\da-f]{2}){1,20}|(?!\(secret\)$|0x)[ -~]{1,20})$/i,
      "up to 20 ASCII characters, or 0x and up to 20 bytes in hexadecimal",
    ),
    "The IPMI BMC key (Kg): up to 20 characters, or `0x` and hexadecimal digits. It is a secret like the password. On the command line, give it as `@FILE`.",
  ),
  command: optional(
    words(/^\w[\w.-]{0,63}$/, "the name of a program, without a directory", 64),
    "For the driver `command`: the name of a program in the directory `power` beside the configuration file.",
  ),
  firmware: optional(
    choice(["bios", "uefi"]),
    "The firmware type for a one-time network boot. Default: that of the last boot, otherwise `uefi`.",
  ),
  configure: optional(
    flag,
    "Makes the node [set up its BMC](power.md#set-up-bmcs-from-the-nodes): the IPv4 `address`, and an account for the head with a password of its own. Default: `false`.",
  ),
  prefixLength: optional(
    whole(8, 30, "a prefix length"),
    "For `configure`: the length of the BMC's network prefix. Default: that of the head's network that contains the address.",
  ),
  gateway: optional(
    read((text) => parseIpv4(withLargestNumbers(text)), "an IPv4 address"),
    "For `configure`: the BMC's default gateway. Default: the router of that network; without one, the BMC keeps its gateway.",
  ),
  vlan: optional(
    whole(0, 4094, "a VLAN ID"),
    "For `configure`: the VLAN with which the BMC tags its packets. 0 turns tagging off. By default, the BMC keeps its VLAN.",
  ),
  channel: optional(
    whole(1, 11, "a channel"),
    "For `configure`: the IPMI channel of the BMC's NIC. Default: the LAN channel that is in use.",
  ),
  recordConsole: optional(
    flag,
    "Keeps the serial console connected, so that its log is complete. Default: `false`.",
  ),
});
