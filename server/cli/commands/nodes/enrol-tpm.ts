import type { Command } from "commander";
import { renameFields } from "../../../base/lib/rename-fields.ts";
import { act, type CommandText, define } from "../../define.ts";
import { reportChange } from "../../output/changes.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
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
};

type Options = { fingerprint?: string; forget?: boolean };

/** `provision tpm enroll` */
export function addEnrolTpm(tpm: Command, context: CliContext): void {
  const command = define(tpm, "enroll", text)
    .argument("<range>", "nodes to enroll (see provision help ranges)")
    .option("--fingerprint <fingerprint>", "enroll this TPM for one node, in place of any other")
    .option("--forget", "remove the enrollment");
  act<Options>(command, text, "changes", context, async (run, range = "") => {
    const { fingerprint, forget, dryRun } = run.options;
    const response = await run.head((head) =>
      renameFields({ fingerprint: "--fingerprint" }, () =>
        head.call("POST /api/v1/identities", { range, fingerprint, forget, dryRun }),
      ),
    );
    const words =
      forget === true
        ? { done: "forgot the TPM of", wouldBe: "would forget the TPM of" }
        : { done: "enrolled", wouldBe: "would enroll" };
    return reportChange(run, words, response);
  });
}
