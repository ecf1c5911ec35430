import type { Command } from "commander";
import { defineSubsystem } from "../../root-command.ts";
import type { CliContext } from "../../run.ts";
import { addHeadForce, addHeadHandover, addHeadRemove } from "./head-changes.ts";
import { addHeadInvite } from "./head-invite.ts";
import { addHeadJoin } from "./head-join.ts";
import { addHeadStatus } from "./head-status.ts";

export function addHead(program: Command, context: CliContext): void {
  const head = defineSubsystem(
    program,
    "head",
    "set up and manage a standby head and its witness",
    `A standby head takes over the head's address and services when the active head fails. A third machine, the witness, decides which of the two may serve.

Start with \`provision head invite\` on the running head. It prints the commands for the other two machines.`,
  );
  for (const add of [addHeadInvite, addHeadJoin, addHeadStatus, addHeadHandover, addHeadRemove, addHeadForce])
    add(head, context);
}
