import type { JobRulesChange } from "../../model/requests.ts";
import type { PowerChange } from "../../model/power.ts";
import type { PowerResult } from "../../model/responses/power.ts";
import type { Action } from "./action.ts";

function jobRule(verb: string, change: (now: boolean) => JobRulesChange, more: Partial<Action> = {}): Action {
  return {
    route: "POST /api/v1/job-rules",
    verb,
    subject: "range",
    run: (values, { useCases, author, dryRun }) =>
      useCases.actions.changeJobRules(
        { range: values("range"), change: change(values("now") !== ""), dryRun },
        author,
      ),
    ...more,
  };
}

const powerTexts: Readonly<Record<PowerChange, { planned: string; done: string }>> = {
  on: { planned: "power on", done: "powered on" },
  off: { planned: "power off", done: "powered off" },
  cycle: { planned: "power off, then on", done: "power-cycled" },
};

function power(verb: string, action: PowerChange): Action {
  const { planned, done } = powerTexts[action];
  const plannedFor = ({ state }: PowerResult): string => (state === "off" ? powerTexts.on.planned : planned);
  return {
    route: "POST /api/v1/power",
    verb,
    subject: "range",
    isDestructive: action !== "on",
    skipsRecheck: true,
    options: [
      ...(action === "off" ? [] : [{ name: "networkBoot", label: "Make the next boot a network boot" }]),
      { name: "staggerSeconds", label: "Seconds between two nodes", isNumber: true },
    ],
    run: async (values, { useCases, author, dryRun, signal }) => {
      const networkBoot = values("networkBoot") !== "";
      const staggerSeconds = Number(values("staggerSeconds"));
      const request = { range: values("range"), action, networkBoot, staggerSeconds, dryRun };
      const { nodes } = await useCases.actions.changePower(request, author, signal);
      return {
        lines: nodes.flatMap((node) =>
          node.changed && node.error === undefined ? `${node.name}: ${dryRun ? plannedFor(node) : done}` : [],
        ),
        failed: nodes.flatMap(({ name, error, hint }) =>
          error === undefined ? [] : { name, message: hint === undefined ? error : `${error}; try: ${hint}` },
        ),
        notes: action === "on" ? [] : ["The power is cut without a shutdown. Running jobs are lost."],
      };
    },
  };
}

const options = [{ name: "now", label: "Stop running jobs instead of waiting for them" }];

/** Actions on running nodes. */
export const operationActions: Readonly<Record<string, Action>> = {
  drain: jobRule("Drain", (now) => ({ kind: "drain", now }), { options }),
  undrain: jobRule("Undrain", () => ({ kind: "undrain" })),
  block: jobRule("Block", () => ({ kind: "block" })),
  unblock: jobRule("Unblock", () => ({ kind: "unblock" })),
  reboot: jobRule("Reboot", (now) => ({ kind: "reboot", now }), { options, isDestructive: true }),
  "power-on": power("Power on", "on"),
  "power-off": power("Power off", "off"),
  "power-cycle": power("Power-cycle", "cycle"),
  "cancel-reboot": jobRule("Cancel reboot", () => ({ kind: "cancel-reboot" }), {
    title: (values) => `Cancel the reboot of ${values("range")}`,
  }),
};
