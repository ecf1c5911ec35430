import { z } from "zod";
import { optionalNumber, optionalText, rows, text, texts } from "./fields.ts";

export const bmcSetupSchema = z.strictObject({
  name: text,
  state: z
    .enum(["off", "waiting", "running", "ready", "failed"])
    .describe("`off`: the node does not have `bmc.configure`. `ready`: the head has logged in."),
  address: optionalText,
  mac: optionalText.describe("The MAC address of the BMC, as the node has read it."),
  detail: optionalText.describe("What the setup is waiting for, or why it has failed."),
});
export type BmcSetupResponse = z.output<typeof bmcSetupSchema>;

/** The parts are read in this order. The firmware list is last, because it can use up the time for a BMC. */
export const bmcParts = ["health", "log", "settings", "firmware"] as const;

/** An event counts as recent for this long. */
export const recentEventMs: number = 7 * 24 * 3_600_000;

const severity = z.enum(["warning", "critical"]);

export const bmcInventorySchema = z.strictObject({
  name: text,
  health: z
    .strictObject({
      state: z.enum(["ok", ...severity.options]),
      problems: texts.describe("The parts or sensors that are not healthy."),
    })
    .exactOptional()
    .describe("The present health of the machine."),
  firmware: rows({
    name: text,
    value: text,
    model: optionalText.describe("What the BMC reports about the make and model of the component."),
    standby: z.literal(true).exactOptional().describe("Set for an image that is not in use."),
  })
    .exactOptional()
    .describe("The version of each component."),
  settings: rows({ name: text, value: text })
    .exactOptional()
    .describe("The BIOS settings, without passwords."),
  log: rows({
    severity,
    message: text,
    atMs: optionalNumber.describe("The time by the head's clock. Absent if the BMC gives none."),
    ended: z.literal(true).exactOptional().describe("Set if a later entry reports the end of the condition."),
  })
    .exactOptional()
    .describe("The latest warnings and errors in the hardware event logs, newest first."),
  unratedEvents: optionalNumber.describe("The number of recent entries whose severity is unknown."),
  errors: z
    .strictObject({ health: optionalText, firmware: optionalText, settings: optionalText, log: optionalText })
    .describe("Why each part that was requested is absent or incomplete."),
});
export type BmcInventoryResponse = z.output<typeof bmcInventorySchema>;
export type BmcInventory = Omit<BmcInventoryResponse, "name">;
export type BmcHealth = NonNullable<BmcInventory["health"]>;
export type BmcComponent = NonNullable<BmcInventory["firmware"]>[number];
export type BmcSetting = NonNullable<BmcInventory["settings"]>[number];
export type BmcEvent = NonNullable<BmcInventory["log"]>[number];
export type BmcSeverity = BmcEvent["severity"];
export type BmcPart = (typeof bmcParts)[number];
