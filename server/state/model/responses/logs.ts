import { z } from "zod";
import { number, optionalNumber, optionalText, text } from "./fields.ts";

export const logEntrySchema = z.strictObject({
  node: text.describe("The node's name."),
  sequence: number.describe("Increases with each entry of the node, also across its boots."),
  atMs: number.describe("The time of the entry by the node's clock."),
  boot: text.describe("The kernel's boot ID."),
  priority: number.describe("The syslog level, from 0 (emerg) to 7 (debug)."),
  identifier: text.describe("The program that wrote the entry."),
  pid: optionalNumber.describe("The ID of that program's process."),
  unit: optionalText.describe("The systemd unit that the entry comes from or is about."),
  message: text.describe("Untrusted text. It can contain control characters."),
});
export type LogEntryResponse = z.output<typeof logEntrySchema>;
