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
