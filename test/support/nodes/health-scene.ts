import assert from "node:assert/strict";
import type { Hardware, NodeReport } from "../../../common/contract.ts";
import type { Core } from "../../../server/wiring/core.ts";

type Figures = { gibibytes?: number; cpus?: number; gpus?: number; links?: number };

/** Returns the hardware of a node with two NICs. */
export function hardwareWith({ gibibytes = 128, cpus = 32, gpus = 0, links = 2 }: Figures = {}): Hardware {
  const gpu = (index: number) => ({
    vendor: "nvidia" as const,
    pciAddress: `0000:0${index}:00.0`,
    pciId: "10de:20b0",
    model: "NVIDIA A100",
    driver: "nvidia",
    deviceFile: `/dev/nvidia${index}`,
  });
  return {
    cpu: { model: "EPYC", sockets: 1, cores: cpus, threads: cpus, mhz: 3000 },
    memoryBytes: gibibytes * 2 ** 30,
    nics: [0, 1].map((port) => ({
      name: `eth${port}`,
      mac: `52:54:00:00:00:0${port}`,
      driver: "igb",
      port,
      linkUp: port < links,
    })),
    disks: [],
    ...(gpus > 0 && { gpus: Array.from({ length: gpus }, (_, index) => gpu(index)) }),
    kernel: "6.12.1",
    firmware: "uefi",
  };
}

/** Returns functions that act as the nodes of a head, and that read what its health checks have decided. */
export function healthScene(core: Core) {
  const { directory, tracker, useCases, jobRules } = core;
  const load = {
    average: [0, 0, 0],
    runnable: 0,
    memoryAvailableBytes: 1,
    cpuBusy: 0,
  } satisfies NodeReport["load"];
  const nodeOf = (name: string) => directory.byName(name) ?? assert.fail(name);
  return {
    report: (name: string, fields: Partial<NodeReport> = {}) =>
      useCases.nodeReports.report(nodeOf(name), { uptimeSeconds: 30, load, ...fields }, nodeOf(name).ip),
    heartbeat: (name: string, clockMs: number) =>
      useCases.nodeReports.heartbeat(
        nodeOf(name),
        { run: "", sequence: 1, basedOn: 30, uptimeSeconds: 30, load, clockMs },
        nodeOf(name).ip,
      ),
    /** Shuts the node down and begins its next boot. Its next report finishes that boot. */
    reboot: (name: string): void => {
      const subject = { ...(tracker.subjectOf(nodeOf(name)) ?? assert.fail()), atMs: Date.now() };
      tracker.record({ kind: "stopping", ...subject });
      tracker.record({ kind: "script", ...subject, bytes: 1, known: true });
    },
    /** Returns `n1:memory` for each node and each check for which it is drained. */
    unhealthy: (): string[] =>
      directory
        .nodes()
        .flatMap(({ id, name }) => (jobRules.of(id).unhealthy ?? []).map(({ check }) => `${name}:${check}`)),
    /** Returns the nodes that the member list closes to mexec. */
    closed: async (): Promise<string[]> =>
      (await core.registry.membership(0)).members.filter(({ drained }) => drained).map(({ name }) => name),
  };
}
