import { z } from "zod";
import { operation } from "../../state/model/operation.ts";
import { dryRun, text } from "../../state/model/request-fields.ts";
import type { BmcUseCases } from "./use-cases.ts";

export const bmcOperations = {
  "POST /api/v1/bmc-setups": operation({
    summary: "Make a range of nodes set up their BMCs again, with new passwords",
    role: "admin",
    request: z.strictObject({ range: text, dryRun }),
    response: "change",
    run: (request, { bmc }: { bmc: BmcUseCases }) => bmc.setUp(request),
    history: ({ range }) => ({
      verb: "set up the BMC of",
      range,
      nodes: ({ changed }) => changed.map((name) => ({ name })),
    }),
    commands: {
      "bmc setup": {
        summary: "set up the BMCs of nodes again, with new passwords",
        description: `A node with the setting bmc.configure=true sets up its BMC without this command, at its first boot and when its address or its machine changes. This command repeats the setup, for example after a failure, a reset of the BMC or a restore of an older backup.

It does not wait: a node that is not up does the work at its next boot. The head uses the former password until it has logged in with the new one.`,
        examples: [
          ["provision bmc setup n003", "repeat the setup of one BMC"],
          ["provision bmc setup @compute", "replace the passwords of a group"],
        ],
        inputs: { range: ["<range>", "nodes whose BMCs to set up (see provision help ranges)"] },
        output: () => ({ done: "setup requested", wouldBe: "would set up" }),
      },
    },
    buttons: {
      "bmc-setup": {
        verb: "Set up",
        subject: "range",
        title: (values) => `Set up the BMC of ${values("range")}`,
      },
    },
  }),
};
