import { execaSync } from "execa";

/** The command that removes each lab, by the lab's name. */
const programs = new Map<string, string>();

/** Removes a lab when this process is interrupted. A lab outlives its process, and an interrupted test does not run its hooks. */
export function removeOnInterrupt(name: string, program: string): void {
  // This listener must run first, because that of a rack (netns.ts) ends the process.
  if (programs.size === 0)
    for (const signal of ["SIGINT", "SIGTERM"] as const) process.prependListener(signal, removeAndExit);
  programs.set(name, program);
}

function removeAndExit(): void {
  for (const [name, program] of programs)
    execaSync("setsid", ["--wait", program, "lab", "down", "--name", name], { reject: false });
  process.exit(130);
}
