import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { readSegments } from "./pcap.ts";
import { until } from "../general/until.ts";

export type Capture = AsyncDisposable & {
  /** Ends the capture. The returned function tells whether a text is in any packet or TCP stream. */
  stop: () => Promise<(text: string) => boolean>;
};

/** Captures the traffic on a device of a test's network namespace with tcpdump. */
export async function startCapture(namespace: string, device: string, filter = ""): Promise<Capture> {
  const directory = mkdtempSync(join(tmpdir(), "provision-capture-"));
  const file = join(directory, "traffic.pcap");
  const words = [
    "tcpdump",
    "-n",
    "-Z",
    "root",
    "-B",
    "131072",
    "--immediate-mode",
    "-i",
    device,
    "-w",
    file,
    filter,
  ];
  const tcpdump = execa("ip", ["netns", "exec", namespace, ...words], { reject: false, stdin: "ignore" });
  let said = "";
  tcpdump.stderr.on("data", (chunk: Buffer) => (said += chunk.toString()));
  let hasExited = false;
  void tcpdump.then(() => (hasExited = true));
  await until("tcpdump listens", () => said.includes("listening on") || hasExited);
  assert.match(said, /listening on/);
  const end = async (): Promise<void> => {
    tcpdump.kill("SIGINT");
    await tcpdump;
  };
  return {
    stop: async () => {
      await end();
      const packets = readFileSync(file);
      // A text may be divided between two segments.
      const flows = Map.groupBy(readSegments(packets), (each) =>
        [each.from, each.sourcePort, each.to, each.targetPort].join(),
      );
      const streams = [...flows.values()].map((flow) => Buffer.concat(flow.map(({ payload }) => payload)));
      return (text) => [packets, ...streams].some((bytes) => bytes.includes(text));
    },
    [Symbol.asyncDispose]: async () => {
      await end();
      rmSync(directory, { recursive: true, force: true });
    },
  };
}
