import type { Log } from "../../base/lib/log.ts";
import { chronyProgram, type TimeServer } from "../../network-services/ntp/chrony.ts";
import { ntpPort } from "../../network-services/ntp/probe.ts";
import type { Component } from "../../state/host/components.ts";
import { optionalComponent } from "../../state/host/optional-component.ts";
import { supervisedComponent } from "../../state/host/supervised-component.ts";
import type { ImageCatalog } from "../../state/model/image.ts";
import { launchChronyd, originOf, requireChronyd } from "./chronyd.ts";

type Deps = { catalog: Pick<ImageCatalog, "list">; searchPath: string };

/** Returns the component that serves the head's time. If there is no chronyd yet, it starts when an image with one appears. */
export function timeComponent(name: string, server: TimeServer, deps: Deps, log: Log): Component {
  const { catalog, searchPath } = deps;
  let origin = "";
  const program = chronyProgram(server, (args) => {
    // Each start searches again, because the image of the previous one may have been removed.
    const chronyd = requireChronyd(searchPath, catalog.list());
    origin = originOf(chronyd);
    return launchChronyd(chronyd, args, searchPath);
  });
  const detail = `chronyd at ${server.address}:${ntpPort}`;
  const supervised = supervisedComponent(name, program, () => detail + origin, log);
  // The supervisor's retries slow down to one a minute, and nodes may boot as soon as their image is built.
  const start = async (): Promise<void> => {
    requireChronyd(searchPath, catalog.list());
    await supervised.start();
  };
  const waiting = optionalComponent({ ...supervised, start }, log);
  // Stopping the supervisor at once ends a slow start, for which `waiting` would wait.
  return { ...waiting, stop: async () => void (await Promise.all([waiting.stop(), supervised.stop()])) };
}
