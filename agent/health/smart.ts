import type { SmartState } from "../../common/contract.ts";
import { orUndefined } from "../../common/errors.ts";
import type { CommandResult } from "../lib/run-program.ts";

/** `text` starts with `passed`, `failing` or `not read`. */
export type SmartResult = { state: SmartState; text: string };

type Attribute = { name?: string; when_failed?: string; raw?: { value?: number; string?: string } };

/** The fields of `smartctl --json` that are read. */
type Output = {
  smartctl?: { exit_status?: number; messages?: { string?: string; severity?: string }[] };
  smart_support?: { available?: boolean; enabled?: boolean };
  smart_status?: { passed?: boolean; scsi?: { ie_string?: string } };
  ata_smart_attributes?: { table?: Attribute[] };
  nvme_smart_health_information_log?: { critical_warning?: number; media_errors?: number };
  [selfTest: `scsi_self_test_${number}`]: { code?: { value?: number }; result?: { value?: number } };
  scsi_grown_defect_list?: number;
  scsi_pending_defects?: { count?: number };
  scsi_error_counter_log?: Record<string, { total_uncorrected_errors?: number }>;
};

/** The meanings of the bits of NVMe's critical warning, from the lowest. */
const nvmeWarnings = [
  "few spare blocks are left",
  "its temperature is out of range",
  "it is worn out or unreliable",
  "it has become read-only",
  "its power-loss protection has failed",
];

/** smartctl sets this bit of its exit status if the log has a failed self-test. */
const failedSelfTest = 0x80;

/** Returns the command that reads a disk's SMART data. It changes nothing, and leaves a sleeping disk alone. */
export function smartCommand(disk: string): string[] {
  // Many NVMe disks reject a request for these logs through a namespace, and count that as an error.
  const logs = disk.startsWith("nvme") ? [] : ["--log=error", "--log=selftest"];
  return [
    "smartctl",
    "--json=c",
    "--nocheck=standby",
    "--info",
    "--health",
    "--attributes",
    ...logs,
    `/dev/${disk}`,
  ];
}

/** Interprets the result of `smartCommand`. A disk passes only if it has reported that itself. */
export function smartResult({ stdout, stderr }: Pick<CommandResult, "stdout" | "stderr">): SmartResult {
  const result = orUndefined(() => assess(JSON.parse(stdout) as Output));
  return result ?? unread(stderr.trim() || "smartctl printed no JSON, which needs version 7");
}

export function unread(cause: string): SmartResult {
  return { state: "unread", text: `not read: ${cause}` };
}

function assess(output: Output): SmartResult {
  const counts = countsOf(output).filter(({ count }) => count > 0);
  const failures = failuresOf(output);
  const details = [...failures, ...counts.map(({ name, count }) => `${name}: ${count}`)].join(", ");
  if (failures.length > 0 || counts.some(({ count, limit }) => count >= limit))
    return { state: "failing", text: `failing (${details})` };
  // The volumes of RAID controllers and hypervisors report a good status although they have no SMART.
  if (output.smart_support?.available === false) return unread("the disk or its controller has no SMART");
  if (output.smart_support?.enabled === false) return unread("SMART is turned off on the disk");
  if (output.smart_status?.passed === true)
    return { state: "passed", text: details === "" ? "passed" : `passed (${details})` };
  const messages = output.smartctl?.messages ?? [];
  const message = messages.find(({ severity }) => severity === "error") ?? messages.at(-1);
  return unread(message?.string?.replace(/, exit\(\d+\)$/, "") ?? "the disk reports no health status");
}

function failuresOf(output: Output): string[] {
  const { smart_status: status, nvme_smart_health_information_log: nvme } = output;
  const causes = [
    ...nvmeWarnings.filter((_, bit) => ((nvme?.critical_warning ?? 0) & (1 << bit)) !== 0),
    ...(output.ata_smart_attributes?.table ?? [])
      .filter(({ when_failed }) => when_failed === "now")
      .map(({ name }) => `${name} has reached its threshold`),
  ];
  if (status?.passed === false && causes.length === 0)
    causes.push(status.scsi?.ie_string ?? "the disk predicts its failure");
  if (hasFailedSelfTest(output)) causes.push("a self-test has failed");
  return causes;
}

/** A long test that passes outdates earlier failures. smartctl applies that rule only to ATA disks. */
function hasFailedSelfTest(output: Output): boolean {
  if (((output.smartctl?.exit_status ?? 0) & failedSelfTest) === 0) return false;
  // SCSI logs 20 tests, the newest first. The codes 2 and 6 are long tests, and the results 3 to 7 are failures.
  for (let index = 0; index < 20; index++) {
    const { code, result } = output[`scsi_self_test_${index}`] ?? {};
    if (result?.value === undefined || (result.value >= 3 && result.value <= 7)) break;
    if (result.value === 0 && (code?.value === 2 || code?.value === 6)) return false;
  }
  return true;
}

/**
 * Returns the counts of damage, each with the value at which a disk is failing. Most disks call themselves good until they are nearly
 * dead. Unreadable sectors are current damage. The other counts never fall, so a few do not make a lasting problem.
 */
function countsOf(output: Output): { name: string; count: number; limit: number }[] {
  // Vendors use an attribute's number for different things, and pack several figures into its raw value. smartctl decodes both.
  const ata = (names: RegExp): number[] =>
    (output.ata_smart_attributes?.table ?? [])
      .filter(({ name = "" }) => names.test(name))
      .map(({ raw }) => Number.parseInt(raw?.string ?? String(raw?.value), 10));
  const most = (...values: (number | undefined)[]): number => Math.max(0, ...values.map((each) => each || 0));
  return [
    {
      name: "unreadable sectors",
      limit: 1,
      count: most(
        ...ata(/^(?:Current_Pending_Sector|Pending_Sector_Count|Offline_Uncorrectable)$/),
        output.scsi_pending_defects?.count,
      ),
    },
    {
      name: "uncorrected errors",
      limit: 10,
      count: most(
        ...ata(/^(?:Reported_(?:Uncorrect|UE_Counts)|Uncorrectable_(?:Error_Cnt|ECC_Ct|Sector_Ct))$/),
        ...Object.values(output.scsi_error_counter_log ?? {}).map((log) => log.total_uncorrected_errors),
        output.nvme_smart_health_information_log?.media_errors,
      ),
    },
    {
      name: "reallocated sectors",
      limit: 100,
      count: most(
        ...ata(/^(?:Reallocated_Sector_Ct|Reallocate_NAND_Blk_Cnt|(?:Reallocated|Retired)_Block_Count)$/),
        output.scsi_grown_defect_list,
      ),
    },
  ];
}
