import assert from "node:assert/strict";
import type { EventResponse } from "../../../server/state/model/responses/events.ts";
import { type BootLab, eventually } from "./boot-lab.ts";

/** Returns the events of a node's latest boot. */
export async function currentBoot({ eventsOf }: BootLab, node: string): Promise<EventResponse[]> {
  const events = await eventsOf(node);
  const boot = Math.max(...events.map((event) => event.boot));
  return events.filter((event) => event.boot === boot);
}

/** Asserts that a node's latest boot has skipped the firmware, has run to its end, and uses this image. */
export async function assertKexecBoot(rack: BootLab, node: string, image: RegExp): Promise<void> {
  const events = await currentBoot(rack, node);
  const timeline = events.map(({ text }) => text).join("\n");
  assert.match(events[0]?.text ?? "", /with kexec/, timeline);
  for (const kind of ["kernel", "initrd", "overlay", "up"])
    assert.ok(
      events.some((event) => event.kind === kind),
      timeline,
    );
  assert.match(events.find(({ kind }) => kind === "kernel")?.text ?? "", image);
}

/** An emulated node can miss reports while its agent joins the cluster, and a node that is lost gets no reboot request. */
export async function waitUntilJoined({ nodeOf }: BootLab, node: string): Promise<void> {
  await eventually(`${node} has joined the cluster`, 400, async () => {
    const { phase, jobs } = await nodeOf(node);
    return (phase === "up" && jobs?.guests === 0) || undefined;
  });
}
