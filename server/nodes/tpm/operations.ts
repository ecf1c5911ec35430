import { z } from "zod";
import { operation } from "../../state/model/operation.ts";
import { dryRun, flag, optionalText, text } from "../../state/model/request-fields.ts";
import type { IdentityUseCases } from "./use-cases.ts";

export const tpmOperations = {
  "POST /api/v1/identities": operation({
    summary: "Approve, replace or forget the TPMs of a range of nodes",
    role: "admin",
    request: z.strictObject({
      range: text.describe("The nodes, as a range."),
      fingerprint: optionalText.describe(
        "The TPM of a single node. Default: the TPM that waits for approval as each node.",
      ),
      forget: flag.describe("Remove the enrollment."),
      dryRun,
    }),
    response: "change",
    run: (request, { identities }: { identities: IdentityUseCases }) => identities.enrol(request),
    history: ({ range, forget, fingerprint }) => ({
      verb: forget === true ? "forget the TPM of" : `enrol ${fingerprint ?? "the waiting TPM"} for`,
      range,
      nodes: ({ changed }) => changed.map((name) => ({ name })),
    }),
    commands: {
      "tpm enroll": {
        summary: "approve, replace or forget the TPM that identifies a node",
        description: `A node's secrets go only to the machine with its enrolled TPM. By default, a node is enrolled at its first boot, and this command is needed only after its mainboard was replaced.

Without options, the command approves the TPMs that the nodes have presented under the setting tpm.enrol=approval. It never replaces an enrolled TPM unless --fingerprint names the new one. provision why shows the fingerprint of a machine that was refused, and so does that machine's console. A node that is waiting continues its boot within 10 seconds.

After --forget, the node is identified by its address again, until a TPM is enrolled.`,
        examples: [
          [
            "provision tpm enroll n001 --fingerprint FINGERPRINT",
            "enroll a new mainboard, as provision why suggests",
          ],
          ["provision tpm enroll 'n[001-016]' --dry-run", "list the TPMs that wait for approval"],
          ["provision tpm enroll 'n[001-016]'", "approve them"],
          ["provision tpm enroll n001 --forget", "remove the enrollment before a repair"],
        ],
        inputs: {
          range: ["<range>", "nodes to enroll (see provision help ranges)"],
          fingerprint: ["--fingerprint <fingerprint>", "enroll this TPM for one node, in place of any other"],
          forget: ["--forget", "remove the enrollment"],
        },
        output: (_, { forget }) =>
          forget === true
            ? { done: "forgot the TPM of", wouldBe: "would forget the TPM of" }
            : { done: "enrolled", wouldBe: "would enroll" },
      },
    },
    buttons: {
      "enrol-tpm": {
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
      },
    },
  }),
};
