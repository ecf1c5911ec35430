/** The processor architectures of the head and the nodes, by Debian's names. */
export const architectures = ["amd64", "arm64"] as const;

export type ProcessorArchitecture = (typeof architectures)[number];

/** The architecture of the machine that runs this program. */
export const ownArchitecture: ProcessorArchitecture = process.arch === "arm64" ? "arm64" : "amd64";

/** The architecture that a job may run on. */
export type JobArchitecture = ProcessorArchitecture | "any";

export function parseJobArchitecture(text: unknown): JobArchitecture | undefined {
  return text === "any" ? text : architectures.find((each) => each === text);
}

/** A member that has not reported its architecture counts as having this machine's. */
export function architectureOfMember(
  member: { architecture?: ProcessorArchitecture } | undefined,
): ProcessorArchitecture {
  return member?.architecture ?? ownArchitecture;
}

export function canRun(member: { architecture?: ProcessorArchitecture }, wanted: JobArchitecture): boolean {
  return wanted === "any" || architectureOfMember(member) === wanted;
}
