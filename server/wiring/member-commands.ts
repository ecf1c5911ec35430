// The wiring that lets commands work on either head.
import { createStandbyApi } from "../admin/api/standby-app.ts";
import type { Config } from "../state/config/config.ts";
import { fetchBackup, serveBackups } from "../standby/fetched-backup.ts";
import { acceptForwarded, forward, withActiveHead } from "../standby/forwarding.ts";
import type { MemberMachine } from "../standby/machine.ts";
import { acceptBuiltVersions, offerVersion } from "../standby/mirror/built-images.ts";
import { serveNewestBackup } from "../standby/peer-backup.ts";
import type { Pair } from "../standby/pair.ts";
import { createSocketHttpServer } from "../netboot/http/server.ts";
import { AppError } from "../base/lib/errors.ts";
import type { Log } from "../base/lib/log.ts";
import type { Member } from "../state/model/member.ts";
import type { Component } from "../state/host/components.ts";
import type { Core } from "./core.ts";
import { standbyFirewall } from "./management.ts";
import type { MemberMirror } from "./member-mirror.ts";
import { standbyNat } from "./network-servers.ts";
import { serveStandbyAgent, standbyAgentComponent } from "./standby-agent.ts";

type Deps = {
  config: Config;
  machine: MemberMachine;
  member: Member;
  pair: Pair;
  mirror: Pick<MemberMirror, "core" | "download" | "configurations">;
  searchPath: string;
  log: Log;
};

/** Adds the routes with which the active head serves the standby. Returns a function that creates the standby's components. */
export function connectCommands(deps: Deps): () => Component[] {
  const { config, machine, member, pair, mirror, log } = deps;
  const { channel } = machine;
  const activeCore = (): Core => {
    const core = mirror.core();
    if (core !== undefined && member.role() === "active") return core;
    throw new AppError("unavailable", `${machine.membership().self.name} is not the active head`);
  };
  acceptForwarded(machine, member, config.socket);
  serveBackups(channel, () => activeCore().useCases.backups.create("temporary"));
  serveNewestBackup(channel, config.stateDirectory);
  acceptBuiltVersions(channel, { store: () => activeCore().config.imageStore, download: mirror.download });
  serveStandbyAgent(machine, activeCore);
  const api = createStandbyApi(
    {
      status: () => pair.status(),
      check: () => pair.assessment.check(),
      force: (dryRun, responded) => pair.force(dryRun, responded),
      forward: (incoming, response, user) => forward(machine, member, { incoming, response, user }),
      backUp: (signal) =>
        withActiveHead(machine, member, signal, (active) =>
          fetchBackup(channel, active, config.stateDirectory, signal),
        ),
      offer: (built, signal) =>
        withActiveHead(machine, member, signal, (active) =>
          offerVersion(channel, active, { store: config.imageStore, built, signal }),
        ),
    },
    log,
  );
  return () => [
    { name: "api", ...createSocketHttpServer(config.socket, api) },
    standbyAgentComponent(deps),
    standbyFirewall(() => mirror.configurations.current, deps.searchPath, log),
    standbyNat(config, member, deps.searchPath, log),
  ];
}
