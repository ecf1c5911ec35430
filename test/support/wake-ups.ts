import { readdirSync, readFileSync } from "node:fs";

/** Returns how often each thread of a process and of its children has gone to sleep. The keys are `NAME/THREAD-ID`. */
export function sleepsOf(pid: number): Map<string, number> {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").split(" ").filter(Boolean);
  return new Map(
    [String(pid), ...children].flatMap((each) =>
      readdirSync(`/proc/${each}/task`).map((thread): [string, number] => {
        const status = readFileSync(`/proc/${each}/task/${thread}/status`, "utf8");
        const [name, count] = [/^Name:\t(.*)/m, /^voluntary_ctxt_switches:\t(\d+)/m].map(
          (pattern) => pattern.exec(status)?.[1],
        );
        return [`${name}/${thread}`, Number(count)];
      }),
    ),
  );
}

/** Returns the wake-ups between two results of `sleepsOf`, by the threads' names. */
export function wakeUpsBetween(
  before: ReadonlyMap<string, number>,
  after: ReadonlyMap<string, number>,
): Map<string, number> {
  const byName = new Map<string, number>();
  for (const [thread, count] of after) {
    const name = thread.slice(0, thread.lastIndexOf("/"));
    byName.set(name, (byName.get(name) ?? 0) + count - (before.get(thread) ?? 0));
  }
  return byName;
}
