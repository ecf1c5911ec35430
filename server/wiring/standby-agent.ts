// The standby runs an agent too, so that mexec and the other job commands work there. The active head certifies it.
import express from "express";
import { ownArchitecture } from "../../common/architecture.ts";
import { jobRecordLimits } from "../../common/job-records.ts";
import type { Config } from "../state/config/config.ts";
import { HeadAgent, type HeadAgentDeps } from "../workload/local-agent/head-agent.ts";
import { jsonRequest, readResult } from "../standby/channel.ts";
import type { MemberMachine } from "../standby/machine.ts";
import { otherHead } from "../standby/membership.ts";
import { systemClock as clock } from "../base/lib/clock.ts";
import { AppError, messageOf } from "../base/lib/errors.ts";
import type { Log } from "../base/lib/log.ts";
import { pause, unlessAborted } from "../base/os/timers.ts";
import { makePrograms } from "../nodes/overlay/programs.ts";
import type { Component } from "../state/host/components.ts";
import type { Registry } from "../nodes/trust/registry.ts";
import type { Core } from "./core.ts";

const retryMs = 1000;

/** Gives the standby's agent its certificate and the member list, and takes its job records. `activeCore` throws unless this head is active. */
export function serveStandbyAgent({ channel }: MemberMachine, activeCore: () => Core): void {
  const registry = (): Registry => {
    const { config, registry: own } = activeCore();
    if (!config.cluster.agent) throw new AppError("conflict", "cluster.agent is off");
    return own;
  };
  channel.heads.get("/agent/version", async (_request, response) => {
    response.json(await registry().version(clock.nowMs()));
  });
  channel.heads.get("/agent/members", async (_request, response) => {
    response.json(await registry().membership(clock.nowMs()));
  });
  channel.heads.post("/agent/certificate", express.json(), async ({ body }, response) => {
    response.json(await registry().certifyStandby({ ...body, nowMs: clock.nowMs() }));
  });
  const limit = 2 * jobRecordLimits.requestBytes;
  channel.heads.post("/agent/job-records", express.json({ limit }), async ({ body }, response) => {
    const { name, request } = body as { name: string; request: unknown };
    response.json(await activeCore().jobRecords.answerHead(name, request));
  });
}

type Deps = { config: Config; machine: MemberMachine; searchPath: string; log: Log };

/** Returns the standby's agent. Its stop does not wait for the other head or the compiler, because a takeover follows it. */
export function standbyAgentComponent({ config, machine, searchPath, log }: Deps): Component {
  const stopping = new AbortController();
  const { signal } = stopping;
  const call = async <Result>(path: string, body?: object): Promise<Result> => {
    const peer = otherHead(machine.membership());
    if (peer === undefined) throw new Error("there is no other head");
    const request = jsonRequest(path, body);
    const signals = AbortSignal.any([signal, request.signal ?? signal]);
    return readResult(await machine.channel.request(peer, { ...request, signal: signals }));
  };
  const registry: HeadAgentDeps["registry"] = {
    version: () => call("/agent/version"),
    membership: () => call("/agent/members"),
    certify: (_holder, key) => call("/agent/certificate", { ...key, architecture: ownArchitecture }),
  };
  let agent: HeadAgent | undefined;
  const startWhenServed = async (): Promise<void> => {
    // The other head may be inactive, have no agent, or be a release that does not serve this one.
    while (!signal.aborted && (await registry.version(0).catch(() => undefined)) === undefined)
      await pause(retryMs, signal);
    if (signal.aborted) return;
    const programs = await unlessAborted(makePrograms(config.stateDirectory), signal);
    if (programs === undefined || signal.aborted) return;
    const { address, name } = machine.membership().self;
    // Nodes mount the active head's directories, so the standby's own are not shared.
    const deps = { config: { ...config, address }, exports: [], name, registry, searchPath, clock, log };
    agent = new HeadAgent({
      ...deps,
      answerJobRequest: (request) => call("/agent/job-records", { name, request }),
      programs: async () => programs,
      endsWithHead: true,
    });
    await agent.start();
  };
  return {
    name: "agent",
    start: async () =>
      void startWhenServed().catch((error: unknown) =>
        log.error({ error: messageOf(error) }, "cannot start the standby's agent"),
      ),
    stop: async () => {
      stopping.abort();
      await agent?.stop();
    },
  };
}
