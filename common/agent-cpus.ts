/** Holds the value of the setting `agentCpus`. It exists only on nodes that have the setting. */
export const agentCpusFile = "/usr/lib/provision/agent-cpus";

/** Linux supports at most this many CPUs. agent/native/mexecd/job-cpus.c has the same limit. */
export const maxCpus = 8192;

/** Parses a list of CPUs in the kernel's notation, such as `0-1,64`, into ranges. Returns undefined if it is invalid. */
export function parseCpuList(text: string): { first: number; last: number }[] | undefined {
  const ranges = text.split(",").map((range) => {
    const [, first, last = first] = /^(\d{1,4})(?:-(\d{1,4}))?$/.exec(range) ?? [];
    return { first: Number(first), last: Number(last) };
  });
  return ranges.every(({ first, last }) => first <= last && last < maxCpus) ? ranges : undefined;
}
