import { execaSync } from "../../base/os/execa.ts";
import type { FileState } from "./files.ts";

/** Describes how `file`, whose state is `current`, differs from what Provision wrote. `path` is its name in the text. */
export function describeDifference(
  path: string,
  file: string,
  written: FileState,
  current: FileState,
): string {
  const labels = [`${path} (written by Provision)`, `${path} (now)`] as const;
  const lines: string[] = [];
  if (summary(written) !== summary(current)) {
    lines.push(`--- ${labels[0]}`, `+++ ${labels[1]}`, `-${summary(written)}`, `+${summary(current)}`);
  }
  if (written.type === "file" && current.type === "file" && written.content !== current.content) {
    const { stdout } = execaSync(
      "diff",
      ["-u", "--label", labels[0], "--label", labels[1], "--", "-", file],
      {
        input: Buffer.from(written.content, "base64"),
        reject: false,
      },
    );
    lines.push(stdout || "the content differs; install diffutils to see how");
  }
  return lines.join("\n");
}

function summary(state: FileState): string {
  return state.type === "link"
    ? `link to ${state.target}`
    : `file with mode ${state.mode.toString(8).padStart(4, "0")}`;
}
