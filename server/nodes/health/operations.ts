import { z } from "zod";
import { operation } from "../../state/model/operation.ts";
import { dryRun, text } from "../../state/model/request-fields.ts";
import type { HealthUseCases } from "./use-cases.ts";

export const healthOperations = {
  "POST /api/v1/accept-hardware": operation({
    summary: "Expect the hardware that a range of nodes reported last, so that they pass their health checks",
    role: "operator",
    request: z.strictObject({ range: text, dryRun }),
    response: "change",
    run: (request, { health }: { health: HealthUseCases }) => health.acceptHardware(request),
    history: ({ range }) => ({
      verb: "accept the hardware of",
      range,
      nodes: ({ changed }) => changed.map((name) => ({ name })),
    }),
    commands: {
      "health accept": {
        summary: "accept that nodes have less memory or fewer CPUs, GPUs or links",
        description: `A node fails a health check if it has less memory or fewer CPUs, GPUs or network links than expected. Each is compared with the highest value seen, so several small losses of memory add up. This command makes the hardware that the node reported last the expected one. The node then takes work again, unless it fails another check or was drained with provision drain.

It also accepts a NIC that a node has left unused because its NICs have changed. Check that cable first, and reboot the node afterwards. Other added hardware needs no command.`,
        examples: [
          ["provision health accept n003", "return n003 to service after a memory module was removed"],
          ["provision health accept all --dry-run", "show what is missing on which nodes"],
        ],
        inputs: { range: ["<range>", "nodes whose hardware has changed (see provision help ranges)"] },
        output: () => ({ done: "accepted", wouldBe: "would accept" }),
      },
    },
    buttons: {
      "accept-hardware": {
        verb: "Accept",
        subject: "range",
        title: (values) => `Accept the changed hardware of ${values("range")}`,
      },
    },
  }),
};
