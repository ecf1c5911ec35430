import type { Command } from "commander";
import { AppError } from "../../../base/lib/errors.ts";
import type { HandoverResponse, RemovalResponse } from "../../../state/model/responses/heads.ts";
import { act, type CommandText, define } from "../../define.ts";
import { localCommandError } from "../../head-choice.ts";
import { usageError } from "../../output/errors.ts";
import { ask } from "../../prompt.ts";
import type { CliContext, Run } from "../../run.ts";
import { localExportsOption, waitForMembers } from "./members.ts";

const handoverText: CommandText = {
  summary: "make the standby the active head",
  description: `Stops the active head's services and starts them on the standby, then waits until it serves. Running nodes notice a short pause. The command works on either head, and is refused unless the standby is ready and has rehearsed its start with the present configuration file. It is also refused if the standby lacks the files of a writable export.`,
  examples: [["provision head handover", "swap the two heads, for example before maintenance"]],
};

export function addHeadHandover(head: Command, context: CliContext): void {
  const command = define(head, "handover", handoverText).option(...localExportsOption);
  act<{ allowLocalExports?: boolean }>(command, handoverText, "changes", context, async (run) => {
    const { dryRun = false, allowLocalExports } = run.options;
    const response = await run.head((client) =>
      client.call("POST /api/v1/heads/handover", { dryRun, allowLocalExports }),
    );
    const { from, to } = response;
    if (!dryRun) await waitForHandover(run, response);
    if (run.options.json === true) run.json(response);
    else run.terminal.out(`${dryRun ? "would hand" : "handed"} over from ${from} to ${to}`);
  });
}

/** The old head takes the address back if the standby cannot start. */
async function waitForHandover(run: Run, { from, to }: HandoverResponse): Promise<void> {
  let hasSteppedDown = false;
  const { active, configurationError } = await waitForMembers(run, `${to} to take over`, (heads) => {
    hasSteppedDown ||= heads.active !== from;
    return hasSteppedDown && heads.active !== undefined;
  });
  if (configurationError !== undefined)
    throw new AppError(
      "conflict",
      `${active} is active, but with the previous configuration: ${configurationError}`,
      {
        hint: "correct the configuration there, and hand over again",
      },
    );
  if (active === to) return;
  throw new AppError("unavailable", `${to} could not take over, and ${from} is active again`, {
    hint: `journalctl -u provision on ${to}`,
  });
}

const removeText: CommandText = {
  summary: "remove the standby or the witness",
  description: `Removes a member, whether or not it is running. Its service stops when it learns of that, and its database stays. The active head continues, but cannot fail over until a replacement has joined.

To return to a single head, remove the other two members and then the active head itself. It keeps the moving address until it reboots, so put that address back into its network configuration.`,
  examples: [["provision head remove head2", "remove a failed standby before you invite its replacement"]],
};

export function addHeadRemove(head: Command, context: CliContext): void {
  const command = define(head, "remove", removeText).argument(
    "<name>",
    "name of the member, as in provision head status",
  );
  act(command, removeText, "changes", context, async (run, name: string) => {
    const { dryRun = false } = run.options;
    const response = await run.head((client) => client.call("DELETE /api/v1/heads/:name", { name, dryRun }));
    const lines = [`${dryRun ? "would remove" : "removed"} ${name}`];
    if (!dryRun && response.remaining.length === 0) {
      const { address } = await waitForMembers(
        run,
        "the head to restart",
        ({ members }) => members.length === 0,
      );
      lines.push(
        `This is a single head again. Put ${address} back into this machine's network configuration.`,
      );
    } else if (!dryRun)
      lines.push("There is no failover until a replacement has joined: provision head invite");
    if (run.options.json === true) run.json(response);
    else run.terminal.out(lines.join("\n"));
  });
}

const forceText: CommandText = {
  summary: "continue alone when the other members are lost",
  description: `A head without a majority serves nothing. This command removes the other members and makes this head active with its own copy of the data. Changes that it has not received are lost.

Power off the other head first. A removed member that returns stops as soon as it reaches this head; join it again with provision head join --replace.`,
  examples: [["sudo provision head force", "continue with this head after both other machines have failed"]],
};

export function addHeadForce(head: Command, context: CliContext): void {
  const command = define(head, "force", forceText).option("-y, --yes", "do not ask for confirmation");
  act<{ yes?: boolean }>(command, forceText, "changes", context, async (run) => {
    if (run.remote() !== undefined) throw localCommandError("head force");
    const force = (dryRun: boolean): Promise<RemovalResponse> =>
      run.head((client) => client.call("POST /api/v1/heads/force", { dryRun }));
    let response = await force(true);
    const others = response.removed.join(" and ") || "no member";
    if (run.options.dryRun !== true) {
      await confirm(run, others);
      response = await force(false);
      await waitForMembers(
        run,
        "this head to take over",
        ({ active, members }) => active !== undefined && members.length === 1,
      );
    }
    if (run.options.json === true) run.json(response);
    else if (response.dryRun) run.terminal.out(`would remove ${others}, and continue alone`);
    else
      run.terminal.out(`removed ${others}; this head is active\nTo add new members: provision head invite`);
  });
}

async function confirm(run: Run<{ yes?: boolean }>, others: string): Promise<void> {
  if (run.options.yes === true) return;
  const consequence = `removes ${others}, and loses the changes that this head has not received`;
  if (!run.terminal.interactive) throw usageError("--yes", `required because this ${consequence}`);
  if (!(await ask(`This ${consequence}. Continue? [y/N] `, run.context.interrupt())))
    throw usageError("", "cancelled; nothing was changed");
}
