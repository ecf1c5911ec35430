import { createProgram } from "../../../server/cli/program.ts";

process.env["TZ"] = "UTC";

/**
 * Runs a command in the test's own process, without a terminal, which saves the start of Node. Errors are thrown:
 * use `provision` of fake-head.ts to test error messages, signals and anything else that server/cli/main.ts handles.
 */
export async function provisionInProcess(
  words: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<{ status: number; stdout: string; stderr: string }> {
  const outcome = { status: 0, stdout: "", stderr: "" };
  const output = (name: "stdout" | "stderr") => ({ write: (text: string) => (outcome[name] += text) });
  await createProgram({
    streams: { stdin: {}, stdout: output("stdout"), stderr: output("stderr") },
    env,
    interrupt: () => new AbortController().signal,
    finishUnread: () => undefined,
    setExitStatus: (status) => (outcome.status = status),
  }).parseAsync(words, { from: "user" });
  return outcome;
}
