import assert from "node:assert/strict";
import { test } from "node:test";
import { lostAfterMs, reportIntervalMs } from "../../../common/contract.ts";
import type { StatusResponse } from "../../../server/state/model/responses/head.ts";
import { type BootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import { readFromHead } from "../../support/head/head-socket.ts";

/** Declares the tests of a running node's traffic with the head. They restart the head. */
export function heartbeatTests({ paths, lab, provision, on, eventsOf }: BootLab): void {
  const counter = async (name: string): Promise<number> => {
    const { parts } = await readFromHead<StatusResponse>(paths.socket, "/api/v1/status");
    return parts.find((part) => part.name === "http")?.counters[name] ?? 0;
  };
  const update = async (text: string): Promise<void> => {
    expectSuccess(await provision("set-node", "n001", "--setting", `files./etc/note.content=${text}`), [
      text,
    ]);
    const hasText = async (): Promise<true | undefined> =>
      (await on("n001", "cat /etc/note || true")) === text || undefined;
    await eventually(`n001 has the file with "${text}"`, 120, hasText);
  };

  test("a node stays up on heartbeats through a restart of the head, and resumes TLS for its live updates", async () => {
    expectSuccess(await lab("head", "kill"), ["head kill"]);
    const killedAtMs = Date.now();
    expectSuccess(await lab("head", "start"), ["head start"]);
    const enough = (2 * lostAfterMs) / reportIntervalMs + 1;
    await eventually(
      "the new head gets heartbeats",
      120,
      async () => (await counter("heartbeats.accepted")) > enough || undefined,
    );
    await update("one");
    await update("two");
    assert.ok((await counter("updates.resumed")) > 0);
    assert.deepEqual(
      (await eventsOf("n001")).filter(({ kind, atMs }) => kind === "lost" && atMs > killedAtMs),
      [],
    );
    expectSuccess(await provision("set-node", "n001", "--unset", "files./etc/note"), ["set-node"]);
  });
}
