import { two } from "./time.ts";

/** Ranges of the five fields of a cron expression. */
const fields = [
  { least: 0, most: 59 },
  { least: 0, most: 23 },
  { least: 1, most: 31 },
  { least: 1, most: 12 },
  { least: 0, most: 7 },
] as const;

const months = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const days = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];
const weekdays = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];

const nicknames: ReadonlyMap<string, string> = new Map([
  ["@yearly", "0 0 1 1 *"],
  ["@annually", "0 0 1 1 *"],
  ["@monthly", "0 0 1 * *"],
  ["@weekly", "0 0 * * 0"],
  ["@daily", "0 0 * * *"],
  ["@midnight", "0 0 * * *"],
  ["@hourly", "0 * * * *"],
]);

/** Splits a cron expression at spaces and tabs, after expanding a nickname such as `@daily`. */
export function cronFields(cron: string): string[] {
  return (nicknames.get(cron.trim().toLowerCase()) ?? cron).trim().split(/\s+/);
}

/**
 * Returns true if a day need only match one of the day of the month and the weekday. In crontab(5) that is so when neither
 * field starts with `*`; otherwise it must match both.
 */
export function matchesEitherDay(words: readonly string[]): boolean {
  return [words.at(-3), words.at(-1)].every((word = "*") => !/^[*?]/.test(word));
}

/**
 * A cron expression of five fields, or of six with seconds first as node-cron has them, as systemd's calendar events: two where both
 * kinds of day are given, which cron takes as "or". Undefined when it is none.
 */
export function calendarOf(cron: string): string[] | undefined {
  const words = cronFields(cron);
  if (words.length < 5 || words.length > 6) return undefined;
  const [minute, hour, day, month, weekday] = words.slice(-5).map((word, index) => valuesOf(word, index));
  if (!minute || !hour || !day || !month || !weekday) return undefined;
  const seconds = words.length === 6 ? valuesOf(words[0] ?? "", 0) : [0];
  if (seconds === undefined) return undefined;
  const time = [hour, minute, seconds].map((values) => values.map(two).join(",")).join(":");
  const date = (values: readonly number[]): string =>
    `*-${month.length === 12 ? "*" : month.map(two).join(",")}-${values.length === 31 ? "*" : values.map(two).join(",")}`;
  const names = [...new Set(weekday.map((value) => weekdays[value]))].join(",");
  const everyDay = day.length === 31;
  const everyWeekday = new Set(weekday.map((value) => value % 7)).size === 7;
  const allDays = [...Array(31).keys()].map((index) => index + 1);
  if (!matchesEitherDay(words)) return [`${everyWeekday ? "" : `${names} `}${date(day)} ${time}`];
  if (everyDay || everyWeekday) return [`${date(allDays)} ${time}`];
  return [`${date(day)} ${time}`, `${names} ${date(allDays)} ${time}`];
}

function valuesOf(word: string, index: number): number[] | undefined {
  const field = fields[index];
  if (field === undefined) return undefined;
  const values = new Set<number>();
  for (const part of word.toLowerCase().split(",")) {
    const found = /^(?<range>\*|(?<from>\w+)(?:-(?<to>\w+))?)(?:\/(?<step>\d+))?$/.exec(part)?.groups;
    if (found === undefined) return undefined;
    const all = found["range"] === "*";
    const from = all ? field.least : numberOf(found["from"] ?? "", index);
    const step = Number(found["step"] ?? 1);
    const open = all || (found["to"] === undefined && found["step"] !== undefined);
    const to = open
      ? Math.min(field.most, index === 4 ? 6 : field.most)
      : numberOf(found["to"] ?? found["from"] ?? "", index);
    if (from === undefined || to === undefined || step < 1) return undefined;
    // Sunday is 7 at the end of a range: `sat-sun`.
    const last = index === 4 && to === 0 && from > 0 ? 7 : to;
    if (from < field.least || last > field.most || from > last) return undefined;
    for (let value = from; value <= last; value += step) values.add(value);
  }
  return [...values].sort((one, other) => one - other);
}

function numberOf(word: string, index: number): number | undefined {
  if (/^\d+$/.test(word)) return Number(word);
  const names = index === 3 ? months : index === 4 ? days : [];
  const place = names.indexOf(word.slice(0, 3));
  return place < 0 ? undefined : place + (index === 3 ? 1 : 0);
}
