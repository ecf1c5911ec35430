import { readFileSync } from "node:fs";

/** Returns the text of a file, or nothing if it is missing, as that of a thread that has ended. */
export function textOf(path: string): string {
  try {
    return readFileSync(path, "latin1");
  } catch {
    return "";
  }
}

/** Counts the runnable tasks in a control group's list of processes or threads. */
export function runnableIn(list: string): number {
  const ids = textOf(list).split("\n").filter(Boolean);
  return ids.filter((id) => textOf(`/proc/${id}/stat`).includes(") R ")).length;
}
