import { z } from "zod";
import { optionalNumber, optionalText, rows, text } from "./fields.ts";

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

export const bmcParts = ["firmware", "settings", "log"] as const;

const values = rows({ name: text, value: text });

export const bmcInventorySchema = z.strictObject({
  name: text,
  firmware: values.exactOptional().describe("The version of each component."),
  settings: values.exactOptional().describe("The BIOS settings, without passwords."),
  log: rows({
    severity: z.enum(["warning", "critical"]),
    message: text,
    atMs: optionalNumber.describe("The time by the head's clock. Absent if the BMC gives none."),
  })
    .exactOptional()
    .describe("The latest warnings and errors in the hardware event log, newest first."),
  errors: z
    .strictObject({ firmware: optionalText, settings: optionalText, log: optionalText })
    .describe("Why each part that was requested is absent."),
});
export type BmcInventoryResponse = z.output<typeof bmcInventorySchema>;
export type BmcInventory = Omit<BmcInventoryResponse, "name">;
export type BmcEvent = NonNullable<BmcInventory["log"]>[number];
export type BmcPart = (typeof bmcParts)[number];
