import { z } from "zod";
import { operation } from "../../state/model/operation.ts";
import { dryRun } from "../../state/model/request-fields.ts";
import type { NotificationUseCases } from "./use-cases.ts";

export const notificationOperations = {
  "POST /api/v1/test-notification": operation({
    summary: "Give a test message to the command that reports problems",
    role: "admin",
    slow: true,
    request: z.strictObject({ dryRun }),
    response: "change",
    run: (request, { notifications }: { notifications: NotificationUseCases }) => notifications.test(request),
    history: () => ({ attempt: "send a test notification" }),
    commands: {
      "health notify": {
        summary: "send a test message through notifications.command",
        description: `The head gives the start and the end of each problem to the command in the configuration key notifications.command. This command lets the head run it once with a test message, and shows its error if it fails. Check that the message arrives, because a mail program succeeds as soon as it has queued one.`,
        examples: [["provision health notify", "check that mail or a webhook works"]],
        inputs: {},
        output: ({ changed }, request) =>
          changed.map((subject) => `${request.dryRun ? "would send" : "sent"}: ${subject}`),
      },
    },
  }),
};
