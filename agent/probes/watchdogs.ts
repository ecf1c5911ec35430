import { join } from "node:path";
import { readText } from "../lib/files.ts";

/** `armed` describes each device that is being fed, and `unused` says why each other device is not. */
export type Watchdogs = { armed: string[]; unused: string[] };

/** Reads the status file of the watchdog daemon (agent/native/watchdog/watchdog.h). Returns undefined if the daemon is not running. */
export function readWatchdogs(root: string): Watchdogs | undefined {
  const [daemon = "", ...lines] = (readText(join(root, "run/provision/watchdog")) ?? "").split("\n");
  if (readText(join(root, "proc", daemon, "comm")) !== "watchdog-daemon") return undefined;
  const watchdogs: Watchdogs = { armed: [], unused: [] };
  for (const line of lines) {
    const [feeder, seconds, ...words] = line.split(" ");
    const text = words.join(" ");
    if (feeder === "0") watchdogs.unused.push(text);
    else watchdogs.armed.push(seconds === "0" ? text : `${text}, ${seconds} s`);
  }
  return watchdogs;
}
