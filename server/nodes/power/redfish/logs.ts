import { messageOf } from "../../../base/lib/errors.ts";
import { headTime, type LogEntry, severityOfText } from "../event-log.ts";
import { refused } from "../failures.ts";
import { severityOf } from "./health.ts";
import { type Machine, managersOf } from "./machine.ts";
import { textAt, valueAt } from "./replies.ts";
import { distinct, keyOf, oemValue, type Resources } from "./resources.ts";

/** These logs record logins, changes, copies of the alerts that were sent, or data for the vendor's developers. */
const otherPurpose =
  /audit|security|journal|dump|debug|diagnos|maintenance|lifecycle|post ?code|host ?log|console|telemetry|alert|^event$/i;

/** The usual IDs of the logs of hardware events and of active faults. */
const hardwareId = /^(?:sel|iml|(?:system|platform|active|event|systemevent)log|faultlist)$/i;
const hardwareName = /\bSEL\b|system event|health|hardware/i;

/** Returns the entries of all hardware logs of a machine, without those that are marked as resolved. @throws AppError if it has none */
export async function readLogs(machine: Machine, resources: Resources): Promise<LogEntry[]> {
  const managers = await managersOf(machine, resources);
  // The other logs of a manager are about the BMC itself, but any log of a system may be about its hardware.
  const services = [
    ...(await servicesOf([...machine.systems, ...machine.chassis], resources)),
    ...(await servicesOf(managers, resources)).filter(isHardwareLog),
  ];
  const managerTime = textAt(managers[0], "DateTime");
  const logs: LogEntry[][] = [];
  for (const service of services) {
    try {
      logs.push(await entriesOf(service, managerTime, machine, resources));
    } catch (error) {
      // A BMC may list a service whose entries it does not implement.
      if (isHardwareLog(service) || !isMissing(error)) resources.omit(messageOf(error));
    }
  }
  if (logs.length === 0) throw refused("the BMC has no hardware event log that can be read");
  return logs.flat();
}

function isMissing(error: unknown): boolean {
  return messageOf(error).includes("(HTTP 404)");
}

/** Returns the log services that have entries and may be about hardware. */
async function servicesOf(owners: readonly unknown[], resources: Resources): Promise<unknown[]> {
  const links: unknown[] = [];
  for (const owner of owners.filter((each) => valueAt(each, "LogServices") !== undefined))
    links.push(...(await resources.optional(() => resources.members(owner, "LogServices"))));
  const services: unknown[] = [];
  for (const link of distinct(links).filter((each) => !otherPurpose.test(idOf(each)))) {
    const [service] = await resources.followAll([link]);
    if (valueAt(service, "Entries") !== undefined && !otherPurpose.test(textAt(service, "Name") ?? ""))
      services.push({ ...(service as object), "@odata.id": keyOf(link) });
  }
  return services;
}

function idOf(link: unknown): string {
  return keyOf(link).split("/").at(-1) ?? "";
}

function isHardwareLog(service: unknown): boolean {
  return (
    hardwareId.test(idOf(service)) ||
    hardwareName.test(textAt(service, "Name") ?? "") ||
    textAt(service, "LogEntryType") === "SEL"
  );
}

async function entriesOf(
  service: unknown,
  managerTime: string | undefined,
  { neighbors }: Machine,
  resources: Resources,
): Promise<LogEntry[]> {
  const entries = await resources.resolve(await resources.members(service, "Entries"), "Severity");
  if (valueAt(service, "ServiceEnabled") === false) resources.omit(`the log ${idOf(service)} is disabled`);
  const isFull = entries.length >= Number(valueAt(service, "MaxNumberOfRecords") || Infinity);
  if (isFull && textAt(service, "OverWritePolicy") === "NeverOverWrites")
    resources.omit(`the log ${idOf(service)} is full, and records no more events`);
  const bmcNowMs = Date.parse(textAt(service, "DateTime") ?? managerTime ?? "");
  const isOfNeighbor = (entry: unknown): boolean => {
    const origin = `${keyOf(valueAt(entry, "Links", "OriginOfCondition"))}/`;
    return neighbors.some((link) => origin.startsWith(`${keyOf(link)}/`));
  };
  return entries
    .filter((entry) => valueAt(entry, "Resolved") !== true && oemValue(entry, "Repaired") !== true)
    .filter((entry) => !isOfNeighbor(entry))
    .map((entry) => entryOf(entry, bmcNowMs));
}

function entryOf(entry: unknown, bmcNowMs: number): LogEntry {
  const message = textAt(entry, "Message") ?? textAt(entry, "MessageId") ?? "no message";
  // HPE updates the entry of an event that recurs, instead of adding one.
  const times = [oemValue(entry, "Updated"), valueAt(entry, "Created"), valueAt(entry, "EventTimestamp")];
  const createdMs = times
    .map((time) => (typeof time === "string" ? Date.parse(time) : NaN))
    .find(Number.isFinite);
  return {
    severity: severityOf(valueAt(entry, "Severity")) ?? severityOfText(message) ?? "unrated",
    message,
    atMs: headTime(createdMs ?? NaN, bmcNowMs),
    condition: JSON.stringify([
      valueAt(entry, "SensorNumber"),
      message.replaceAll(/\W*\b(?:de-?)?assert\w*/gi, ""),
    ]),
    isDeassertion: textAt(entry, "EntryCode") === "Deassert",
  };
}
