import { fastOption, nowOption, rolloutRequestSchema } from "../../state/model/job-rule-request.ts";
import { operation } from "../../state/model/operation.ts";
import type { RolloutUseCases } from "./rollouts.ts";

export const rolloutOperations = {
  "POST /api/v1/rollouts": operation({
    summary: "Start to reboot a range of nodes in waves; the job rule `cancel-reboot` stops that",
    role: "operator",
    request: rolloutRequestSchema,
    response: "rolloutStart",
    run: (request, { rollouts }: { rollouts: RolloutUseCases }, { author }) =>
      rollouts.begin(request, author),
    history: ({ range, batch }) => {
      const attempt = `reboot ${range} in waves of ${batch}`;
      return { attempt, summary: ({ rollout }) => rollout && `start rollout ${rollout.number}: ${attempt}` };
    },
    buttons: {
      rollout: {
        verb: "Start rollout",
        subject: "range",
        title: (values) => `Reboot ${values("range")} in waves`,
        isDestructive: true,
        fields: [
          { name: "batch", label: "Nodes in each wave", help: "A number or a percentage.", example: "10%" },
        ],
        options: [nowOption, fastOption],
        notes: ["The rollout stops at the first node that does not come up healthy."],
        request: (values) => ({
          range: values("range"),
          batch: values("batch"),
          now: values("now") !== "",
          fast: values("fast") !== "",
        }),
        outcome: ({ lines, failed, rollout }) => ({
          lines: rollout
            ? [`Rollout ${rollout.number} has started. The overview shows its progress.`]
            : lines,
          failed,
        }),
      },
    },
  }),
};
