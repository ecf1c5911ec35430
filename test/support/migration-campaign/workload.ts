import type { Random } from "../general/seed.ts";

/** A Bash script that runs in a shared directory. Its output depends only on its input, which paces it. */
export type Variant = {
  name: string;
  script: string;
  arguments?: readonly string[];
  /** Returns one of the slices of the input. Default: a line with a number. */
  input?: (random: Random, slice: number) => string;
  /** The reason with which the job must stay. Without it, the job must move. */
  stays?: RegExp;
};

/** `name` is the program's entry in the table of docs/migration.md. */
export type Workload = Variant & {
  /** `advice` is a part of the remedy in that table, and `script` follows it. */
  remedy?: { advice: string; script: string; arguments?: readonly string[] };
  /** It needs only programs that every test machine has, and behaves the same on Debian 12 and 13. */
  inShortCampaign?: true;
};

/** Only the home node has this directory, with the files 1 to 20. */
export const homeOnlyDirectory = "/srv/run1";

const sliceCount = 16;

export const below = (random: Random, limit: number): number => Math.floor(random() * limit);

export function inputOf({ input }: Variant, random: Random): string[] {
  return Array.from(
    { length: sliceCount },
    (_, slice) => input?.(random, slice) ?? `${1 + below(random, 9999)}\n`,
  );
}

/** Returns the workload, and the workload with its remedy, which must move. */
export function variantsOf(workload: Workload): Variant[] {
  const { name, input, remedy } = workload;
  if (remedy === undefined) return [workload];
  return [workload, { ...remedy, name: `${name}, with ${remedy.advice}`, input }];
}

/** Returns commands that write a file. */
export const file = (name: string, text: string): string => `cat >${name} <<'END'\n${text}\nEND\n`;

export const python = (text: string): string => `${file("work.py", text)}python3 work.py`;
