import { validate } from "node-cron";
import { cronFields, matchesEitherDay } from "../../../common/calendar.ts";

/**
 * Returns the node-cron patterns that together match the times of a cron expression, or none if it is invalid. node-cron
 * always requires both the day of the month and the weekday to match, so cron's "either" takes two patterns.
 */
export function cronPatterns(expression: string): string[] {
  const fields = cronFields(expression);
  if (fields.length < 5) return [];
  if (!matchesEitherDay(fields)) return [fields.join(" ")].filter((pattern) => validate(pattern));
  const [day, month, weekday] = [fields.length - 3, fields.length - 2, fields.length - 1];
  const withAny = (index: number): string => fields.with(index, "*").join(" ");
  // A date that never occurs, such as February 31, leaves the weekdays.
  if (!validate(withAny(month))) return [];
  return [withAny(weekday), withAny(day)].filter((pattern) => validate(pattern));
}
