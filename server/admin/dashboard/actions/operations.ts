import type { JobRulesChange } from "../../../state/model/requests.ts";
import { type PowerChange, startsMachine } from "../../../state/model/power.ts";
import type { PowerResult } from "../../../state/model/responses/power.ts";
import type { Values } from "../text.ts";
import type { Action } from "./action.ts";

function jobRule(
  verb: string,
  change: (now: boolean, values: Values) => JobRulesChange,
  more: Partial<Action> = {},
): Action {
  return {
    route: "POST /api/v1/job-rules",
    verb,
    subject: "range",
    run: (values, { useCases, author, dryRun }) =>
      useCases.actions.changeJobRules(
        { range: values("range"), change: change(values("now") !== "", values), dryRun },
        author,
      ),
    ...more,
  };
}

const cutNote = "The power is cut without a shutdown. Running jobs are lost.";

const powerTexts: Readonly<Record<PowerChange, { planned: string; done: string; note?: string }>> = {
  on: { planned: "power on", done: "powered on" },
  off: { planned: "power off", done: "powered off", note: cutNote },
  cycle: { planned: "power off, then on", done: "power-cycled", note: cutNote },
  shutdown: { planned: "shut down", done: "shut down", note: "Running jobs are stopped." },
  reset: {
    planned: "reset",
    done: "reset",
    note: "The machine restarts without a shutdown. Running jobs are lost.",
  },
};

function power(verb: string, action: PowerChange): Action {
  const { planned, done, note } = powerTexts[action];
  const plannedFor = ({ state }: PowerResult): string => (state === "off" ? powerTexts.on.planned : planned);
  return {
    route: "POST /api/v1/power",
    verb,
    subject: "range",
    isDestructive: action !== "on",
    skipsRecheck: true,
    options: [
      ...(startsMachine(action) ? [{ name: "networkBoot", label: "Make the next boot a network boot" }] : []),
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
        notes: note === undefined ? [] : [note],
      };
    },
  };
}

const options = [{ name: "now", label: "Stop running jobs instead of waiting for them" }];

const rebootOptions = [...options, { name: "fast", label: "Skip the firmware with kexec" }];

const rollout: Action = {
  route: "POST /api/v1/rollouts",
  verb: "Start rollout",
  subject: "range",
  title: (values) => `Reboot ${values("range")} in waves`,
  isDestructive: true,
  fields: [{ name: "batch", label: "Nodes in each wave", help: "A number or a percentage.", example: "10%" }],
  options: rebootOptions,
  run: async (values, { useCases, author, dryRun }) => {
    const [now, fast] = [values("now") !== "", values("fast") !== ""];
    const request = { range: values("range"), batch: values("batch").trim(), now, fast, dryRun };
    const { lines, failed, rollout: started } = await useCases.actions.startRollout(request, author);
    return {
      lines:
        started === undefined
          ? lines
          : [`Rollout ${started.number} has started. The overview shows its progress.`],
      failed,
      notes: ["The rollout stops at the first node that does not come up healthy."],
    };
  },
};

const enrolTpm: Action = {
  route: "POST /api/v1/identities",
  verb: "Enroll TPM",
  subject: "range",
  title: (values) => `Enroll the TPM of ${values("range")}`,
  isDestructive: true,
  fields: [
    {
      name: "fingerprint",
      label: "Fingerprint",
      help: "Leave it empty to approve the TPM that is waiting. To replace a TPM, copy it from the node's diagnosis.",
    },
  ],
  run: (values, { useCases, author, dryRun }) => {
    const fingerprint = values("fingerprint").trim();
    const request = { range: values("range"), dryRun, ...(fingerprint !== "" && { fingerprint }) };
    return useCases.actions.enrolTpm(request, author);
  },
};

/** Actions on running nodes. */
export const operationActions: Readonly<Record<string, Action>> = {
  drain: jobRule("Drain", (now) => ({ kind: "drain", now }), { options }),
  undrain: jobRule("Undrain", () => ({ kind: "undrain" })),
  block: jobRule("Block", () => ({ kind: "block" })),
  unblock: jobRule("Unblock", () => ({ kind: "unblock" })),
  reboot: jobRule("Reboot", (now, values) => ({ kind: "reboot", now, fast: values("fast") !== "" }), {
    options: rebootOptions,
    isDestructive: true,
  }),
  "accept-hardware": {
    route: "POST /api/v1/accept-hardware",
    verb: "Accept",
    subject: "range",
    title: (values) => `Accept the changed hardware of ${values("range")}`,
    run: (values, { useCases, author, dryRun }) =>
      useCases.actions.acceptHardware({ range: values("range"), dryRun }, author),
  },
  rollout,
  "enrol-tpm": enrolTpm,
  "power-on": power("Power on", "on"),
  "power-off": power("Power off", "off"),
  "power-cycle": power("Power-cycle", "cycle"),
  "power-shutdown": power("Shut down", "shutdown"),
  "power-reset": power("Reset", "reset"),
  "cancel-reboot": jobRule("Cancel reboot", () => ({ kind: "cancel-reboot" }), {
    title: (values) => `Cancel the reboot of ${values("range")}`,
  }),
};
