import { z } from "zod";
import { optionalText, text } from "./fields.ts";

export const openProblemSchema = z.strictObject({
  kind: text.describe("One of the kinds in the manual's list of problems. Later releases can add kinds."),
  subject: text.describe("Tells the problems of one kind apart, such as the name of an array."),
  text,
  remedy: text.describe("What to do, as a command line where possible."),
  component: optionalText.describe("The component of the head that has the problem."),
  cause: optionalText.describe("The text of the problem from which this one follows."),
});
export type OpenProblemResponse = z.output<typeof openProblemSchema>;
