import { listOrEmpty } from "../../base/os/files.ts";
import { identify, type ProcessIdentity, run } from "../../base/os/processes.ts";

/** Returns a command line that runs `argv` in the network namespace. */
export function inNamespace(namespace: string, argv: readonly string[]): string[] {
  return ["ip", "netns", "exec", namespace, ...argv];
}

export function namespaceExists(namespace: string): boolean {
  return listOrEmpty("/run/netns").includes(namespace);
}

/** Returns every process in the network namespace. */
export async function processesIn(namespace: string): Promise<ProcessIdentity[]> {
  const pids = (await run(["ip", "netns", "pids", namespace])).split("\n").map(Number);
  return pids.flatMap((pid) => (pid > 0 ? (identify(pid) ?? []) : []));
}

/** Deletes the network namespace and its interfaces. */
export async function removeNamespace(namespace: string): Promise<void> {
  await run(["ip", "netns", "delete", namespace]);
}
