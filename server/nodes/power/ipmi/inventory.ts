import type { PowerTarget } from "../../../state/model/power.ts";
import type { BmcInventory, BmcPart, BmcSeverity } from "../../../state/model/responses/bmc.ts";
import { headTime, type LogEntry, problemsIn, severityOfText } from "../event-log.ts";
import { refused } from "../failures.ts";
import { healthOf, type HealthProblem } from "../health.ts";
import { readParts } from "../inventory-parts.ts";
import type { ProgramResult } from "../program.ts";
import type { Ipmitool } from "./ipmitool.ts";

type Run = (command: string, expected?: RegExp) => Promise<ProgramResult>;

/** ipmitool prints one of these and exits with 0 if the BMC fails in the middle of its list of sensors. */
const brokenList =
  /Get SDR \w+ command failed|Unable to renew SDR reservation|SDR record id .*invalid length/;

/** This is the entity ID of a processor (IPMI 2.0, table 43-13). */
const processorEntity = "3.";

/** Reads the present state of the sensors, and the system event log (SEL). It changes nothing. */
export function readIpmiInventory(
  parts: readonly BmcPart[],
  { bmc, signal, onAnswer }: PowerTarget,
  ipmitool: Ipmitool,
): Promise<BmcInventory> {
  const run: Run = async (command, expected) => {
    const result = await ipmitool.runWithErrors(command.split(" "), expected);
    onAnswer?.(`ipmitool ${command}`, result.output);
    return result;
  };
  return readParts(
    parts,
    {
      health: async (omit) => {
        const { output, errors } = await run("sdr elist");
        if (brokenList.test(errors))
          omit("the BMC failed while it listed its sensors, so some may be missing");
        return { health: healthOf(sensorProblems(output), bmc) };
      },
      log: async (omit) => problemsIn(await readSel(run, omit), bmc, omit),
    },
    signal,
  );
}

/** A line has the sensor's name, number, status and entity, and then its reading or its states. */
function sensorProblems(output: string): HealthProblem[] {
  // ipmitool lists each management controller like a sensor with the status `ok`.
  const sensors = rowsOf(output).filter(
    ([, , status = "ns", , reading = ""]) => status !== "ns" && !reading.includes(" MC @ "),
  );
  if (sensors.length === 0) throw refused("the BMC has no sensor with a reading");
  return sensors.flatMap(([name = "", , status = "", entity = "", reading = ""]): HealthProblem[] => {
    if (status !== "ok") {
      const text = `${name}: ${reading} is too ${status.startsWith("l") ? "low" : "high"}`;
      return [{ severity: status.endsWith("nc") ? "warning" : "critical", text }];
    }
    // ipmitool gives the status `ok` to every sensor without thresholds, even if its state is a failure.
    return reading.split(/, (?!but)/).flatMap((state) => {
      const subject = entity.startsWith(processorEntity) ? `processor ${name}` : name;
      // A sensor that has improved to a warning still has that warning.
      const severity = severityOfState(subject, state.replace(" from more severe", ""));
      return severity === "ok" ? [] : [{ severity, text: `${name}: ${state}` }];
    });
  });
}

async function readSel(run: Run, omit: (reason: string) => void): Promise<LogEntry[]> {
  const countLine = /^Entries *: (\d+)/m;
  const { output: info } = await run("sel info", countLine);
  const count = Number(countLine.exec(info)?.[1]);
  if (count === 0) return [];
  if (/^Overflow *: true/m.test(info)) omit("the log is full, and has lost events");
  const bmcNowMs = timeOf((await run("sel time get").catch(() => undefined))?.output ?? "");
  const rows = rowsOf((await run("sel elist")).output);
  // ipmitool exits with 0 if the BMC stops responding in the middle of the list.
  if (rows.length < count) omit(`the BMC sent ${rows.length} of the ${count} entries of its log`);
  return rows.map(([, date = "", time = "", sensor = "", state = "", direction = "", ...details]) => {
    // Only the vendor can decode its own records, and events for which ipmitool has no text.
    const isDecoded =
      /^(?:Dea|A)sserted$/.test(direction) && state !== "" && !/^(?:OEM|Unknown) /.test(state);
    return {
      severity: isDecoded ? severityOfState(sensor, state) : "unrated",
      message: [`${sensor}: ${state}`, ...details].join(", "),
      atMs: headTime(timeOf(`${date} ${time}`), bmcNowMs),
      condition: `${sensor} ${state}`,
      isDeassertion: direction === "Deasserted",
    };
  });
}

/** The sensor's name counts only for a state that means nothing by itself, because a name may contain a word such as "Critical". */
function severityOfState(sensor: string, state: string): BmcSeverity | "ok" {
  // Only a battery has this state.
  if (state === "Low") return "warning";
  const needsName = /^(?:State Asserted|Disabled)$/.test(state);
  return severityOfText(needsName ? `${sensor.replaceAll("_", " ")} ${state}` : state) ?? "ok";
}

function rowsOf(output: string): string[][] {
  return output
    .split("\n")
    .filter((line) => line.includes("|"))
    .map((line) => line.split("|").map((cell) => cell.trim()));
}

/** The year has four digits up to ipmitool 1.8.18, and two since. Returns NaN for a time from before the BMC's clock was set. */
function timeOf(text: string): number {
  const [, month, day, year = "", time] = /(\d\d)\/(\d\d)\/(\d{2,4}) (\d\d:\d\d:\d\d)/.exec(text) ?? [];
  const century = year.length === 4 ? "" : Number(year) < 70 ? "20" : "19";
  return time === undefined ? NaN : Date.parse(`${century}${year}-${month}-${day}T${time}Z`);
}
