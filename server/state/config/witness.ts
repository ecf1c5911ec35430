// A witness serves no nodes, so its configuration file names only its state directory.
import { z } from "zod";
import { AppError } from "../../base/lib/errors.ts";

const witnessSchema = z.object({ witness: z.literal(true), stateDirectory: z.string() });

export function witnessConfigText(stateDirectory: string): string {
  return `# This machine is the witness of two heads. provision head join has written this file.
witness: true
stateDirectory: ${JSON.stringify(stateDirectory)}
`;
}

/** Returns the state directory if a parsed configuration is that of a witness. */
export function witnessDirectoryIn(value: unknown): string | undefined {
  return witnessSchema.safeParse(value).data?.stateDirectory;
}

export function witnessError(file: string): AppError {
  return new AppError("conflict", `this machine is a witness (${file}), which has no cluster data`, {
    hint: "run the command on a head; provision head status also works here",
  });
}
