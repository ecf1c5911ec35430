import { readdirSync, readFileSync } from "node:fs";
import { availableParallelism } from "node:os";

/** This shell command prints the CPUs of its process, such as `0-3`. */
export const printCpus = "sed -n 's/^Cpus_allowed_list:.//p' /proc/self/status";

/** Returns the different CPU lists of a process's threads. */
export function cpusOf(pid: number | undefined): string[] {
  const lists = readdirSync(`/proc/${pid}/task`).map(
    (thread) =>
      /^Cpus_allowed_list:\t(.*)/m.exec(readFileSync(`/proc/${pid}/task/${thread}/status`, "utf8"))?.[1] ??
      "",
  );
  return [...new Set(lists)];
}

/** The CPUs with which this process started, and the first of them. */
export const [allCpus = ""] = cpusOf(process.pid);
export const firstCpu = String(Number.parseInt(allCpus, 10));

/** These options skip a test on a machine where one CPU is all of them. */
export const needsTwoCpus = { skip: availableParallelism() < 2 && "needs two CPUs" };
