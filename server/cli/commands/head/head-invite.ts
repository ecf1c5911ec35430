import type { Command } from "commander";
import { formatTime } from "../../../../common/time.ts";
import type { Ipv4 } from "../../../base/lib/ipv4.ts";
import { renameFields } from "../../../base/lib/rename-fields.ts";
import type { HeadsResponse, InvitationsResponse } from "../../../state/model/responses/heads.ts";
import { act, type CommandText, define, seconds, wholeNumber } from "../../define.ts";
import type { CliContext } from "../../run.ts";
import { addressFlag, installEtcd, localExportsOption, waitForMembers } from "./members.ts";

const text: CommandText = {
  summary: "print the commands that add a standby and a witness",
  description: `Prints one command for each missing member. Each command works once, and replaces the unused ones from before. Keep it secret: it gives a standby all of the cluster's keys.

The first invitation converts a single head. It installs etcd and restarts the head's services; running nodes pause for a few seconds. The head's address then belongs to whichever head is active, so this machine needs another address in the same subnet.

The command refuses to invite a standby while /shared or another writable export is on this head's own disks, because Provision does not copy their files.`,
  examples: [
    ["sudo provision head invite --address 10.0.0.2", "convert a single head, and invite both other members"],
    ["sudo provision head invite", "invite a replacement for a member that was removed"],
  ],
};

type Options = {
  address?: Ipv4;
  name?: string;
  takeoverSeconds?: number;
  expires?: number;
  allowLocalExports?: boolean;
};

const flags = {
  address: "--address",
  name: "--name",
  takeoverSeconds: "--takeover-seconds",
  lifetimeSeconds: "--expires",
};

export function addHeadInvite(head: Command, context: CliContext): void {
  const command = define(head, "invite", text)
    .option(
      "--address <ip>",
      "this machine's own address (default: its second address in the nodes' subnet)",
      addressFlag,
    )
    .option("--name <name>", "this machine's name among the members (default: its host name)")
    .option(
      "--takeover-seconds <seconds>",
      "how long the standby waits for a silent head; raise it for slow disks or virtual machines (default: 3)",
      wholeNumber(3, 60),
    )
    .option("--expires <duration>", "lifetime of the invitations, such as 30m or 2d (default: 1h)", seconds)
    .option(...localExportsOption);
  act<Options>(command, text, "changes", context, async (run) => {
    const { address, name, takeoverSeconds, expires: lifetimeSeconds, allowLocalExports, json } = run.options;
    const request = { address, name, takeoverSeconds, lifetimeSeconds, allowLocalExports };
    const invite = (dryRun: boolean): Promise<InvitationsResponse> =>
      renameFields(flags, () =>
        run.head((client) => client.call("POST /api/v1/heads/invitations", { ...request, dryRun })),
      );
    const planned = await invite(true);
    if (run.options.dryRun === true) {
      const roles = planned.invitations.map(({ role }) => role).join(" and a ");
      if (json === true) return run.json(planned);
      return run.terminal.out(
        `would ${planned.converts ? "restart the head as the first member, and " : ""}invite a ${roles}`,
      );
    }
    if (planned.converts && run.remote() === undefined) await installEtcd(run);
    const response = await invite(false);
    if (response.converts) run.terminal.err("restarting the head as the first member");
    const heads = await waitForMembers(run, "the head to restart", ({ active }) => active !== undefined);
    if (json === true) run.json(response);
    else run.terminal.out(describe(response, heads));
  });
}

function describe({ converts, expiresAtMs, invitations }: InvitationsResponse, heads: HeadsResponse): string {
  const own = heads.members.find(({ name }) => name === heads.active)?.address;
  return [
    ...invitations.map(({ role, invitation }) =>
      role === "head"
        ? `On the standby, run:\n  sudo provision head join ${invitation}\n`
        : `On the witness, run:\n  sudo provision head join --witness ${invitation}\n`,
    ),
    `Each command works once, until ${formatTime(expiresAtMs)}.`,
    ...(converts
      ? [
          `In this machine's network configuration, replace ${heads.address} with ${own}. Provision now adds ${heads.address} to the active head.`,
        ]
      : []),
  ].join("\n");
}
