import { z } from "zod";
import { maxGossipSlowdown, type UserRule } from "../../../common/membership.ts";
import { described, optional } from "../../base/lib/described.ts";
import { localeForm, localePattern } from "../model/locale.ts";
import { timeZoneForm, timeZonePattern } from "../model/time-zone.ts";
import { amount, flag, parsed, section, toggle } from "./field-types.ts";

/** Parses a range such as `1000-60000`. */
function parseUserRule(text: string): UserRule | undefined {
  const [, first, last] = /^(\d{1,10})-(\d{1,10})$/.exec(text) ?? [];
  const [uidMin, uidMax] = [Number(first), Number(last)];
  return first !== undefined && uidMin >= 1 && uidMin <= uidMax && uidMax < 2 ** 32 - 1
    ? { uidMin, uidMax }
    : undefined;
}

const accountName = z
  .string()
  .regex(
    /^[^\s:,#+\p{Cc}-][^:,\p{Cc}]{0,255}$/u,
    "expected the name of a user or group, of at most 256 characters",
  );
const accountNames = z.array(accountName, "expected a list of names");

const recovery = section({
  limits: toggle(
    true,
    "Whether nodes limit their users' memory, processes and files in RAM, so that the system keeps running.",
  ),
  reboot: toggle(true, "Whether a node reboots after a kernel panic or a hang."),
  netconsole: toggle(
    false,
    "Whether a crashing kernel sends its last messages to the head, in plain text. `provision init` writes `true`.",
  ),
  powerCycle: toggle(
    false,
    "Whether the head power-cycles a node that has a BMC and stays silent. `provision init` writes `true`.",
  ),
  drain: toggle(true, "Whether a node that keeps crashing takes no new work."),
});

/** The keys of the configuration that apply to running nodes. */
export const nodeKeys = {
  cluster: section({
    users: described(
      parsed(parseUserRule, "a range of UIDs such as 1000-60000").prefault("1000-60000"),
      "The range of UIDs that can run jobs on other nodes with mexec and mpmake.",
    ),
    rootJobs: toggle(false, "Whether root can also run jobs on other nodes."),
    agent: toggle(
      true,
      "Whether the head runs an agent. If false, mexec, mpmake and mon do not work on the head.",
    ),
    gossipSlowdown: described(
      amount("a whole number", 1, maxGossipSlowdown).default(1),
      `The factor, up to ${maxGossipSlowdown}, by which nodes exchange their load less often. It saves CPU time on emulated machines, but mexec and mon notice a dead node later. It has no effect above 48 machines, or on when a node counts as lost.`,
    ),
  }),
  accounts: section({
    enabled: toggle(
      false,
      "Whether every node gets the head's users and groups in the range cluster.users, without passwords. `provision init` writes `true`.",
    ),
    extraUsers: described(
      accountNames.default([]),
      "More users to copy, by name: those outside the range, or in a directory that does not list its users.",
    ),
    extraGroups: described(
      accountNames.default([]),
      "More groups to copy, by name, such as `render`. Their members are also looked up by name.",
    ),
    checkAccess: described(
      z.union([flag, z.literal("always")], "expected true, false or always").default(true),
      "Whether users whom SSSD denies access to the head, such as disabled ones, are left out. If it denies most users, `true` removes nobody and reports a problem, and `always` removes them.",
    ),
    pollSeconds: described(
      amount("a number of seconds", 1, 86_400, "86400 (one day)").default(2),
      "How often to query account sources such as LDAP. Changes to /etc/passwd are noticed immediately.",
    ),
  }),
  timezone: optional(
    z.string(`expected ${timeZoneForm}`).regex(timeZonePattern, `expected ${timeZoneForm}`),
    "The time zone of nodes without the setting `timezone`: `head` for that of this machine, or a name such as Europe/Vienna. If unset, nodes keep that of their image, which is usually UTC. `provision init` writes `head`.",
    "head",
  ),
  locale: optional(
    z
      .string(`expected head, or ${localeForm}`)
      .regex(new RegExp(`^head$|${localePattern.source}`), `expected head, or ${localeForm}`),
    "The locale that the head sends to all nodes, and the default of the setting `locale`: `head` for that of this machine, or a name such as en_US.UTF-8. If unset, nodes have only the locales of their image. `provision init` writes `head`.",
    "head",
  ),
  smallInitrds: optional(
    flag,
    "Whether a node that has booted before gets an initrd with only its own drivers, firmware and microcode. After a change of hardware, the node then reboots once more by itself. If unset or false, every boot gets the whole initrd. `provision init` writes true.",
    true,
  ),
  health: section({
    drain: toggle(
      true,
      "Whether a node that fails a built-in health check takes no new jobs or HTTP requests. If `false`, the failure is only reported.",
    ),
    allowDegradedBonds: toggle(
      true,
      "Whether a node passes the check `links` if it has only lost members of a bond that still works. The bond is reported either way.",
    ),
  }),
  notifications: section({
    command: optional(
      z
        .string()
        .max(4096)
        .regex(/^\s*[^\s\0][^\0]*$/, "expected a shell command"),
      "The shell command that receives the start and the end of each problem. It runs as root, with the message on standard input and a subject in PROVISION_SUBJECT. Try it with `provision health notify`.",
      'mail -s "$PROVISION_SUBJECT" root',
    ),
    format: described(z.enum(["text", "json"]).default("text"), "The format of that message: text or json."),
    timeoutSeconds: described(
      amount("a number of seconds", 1, 600).default(60),
      "The time after which the command is killed. The message is then sent again later.",
    ),
  }),
  recovery: described(recovery, "How nodes recover without a command. A node's settings take precedence."),
};
