// The machine's own nfs-server.service, which the head observes and never controls.
import { existsSync } from "node:fs";
import { AppError } from "../../base/lib/errors.ts";
import type { Run } from "./backend.ts";

export type ServiceState = {
  isEnabled: boolean;
  /** `changing`: systemd is starting or stopping it. */
  activity: "running" | "changing" | "stopped" | "failed";
};

/** The service of a machine without systemd or without the unit. */
export const noService: ServiceState = { isEnabled: false, activity: "stopped" };

const activities: Readonly<Record<string, ServiceState["activity"]>> = {
  active: "running",
  reloading: "running",
  inactive: "stopped",
  failed: "failed",
};

/** @throws AppError if systemd runs but does not respond */
export async function readService(
  run: Run,
  hasSystemd = existsSync("/run/systemd/system"),
): Promise<ServiceState> {
  if (!hasSystemd) return noService;
  const args = ["show", "--property=ActiveState,UnitFileState,Job", "nfs-server.service"];
  const { exitCode, output } = await run({ file: "systemctl", args });
  if (exitCode !== 0)
    throw new AppError("environment", `cannot read the state of nfs-server.service: ${output.trim()}`);
  const valueOf = (name: string): string => new RegExp(`^${name}=(.*)$`, "m").exec(output)?.[1] ?? "";
  // Between the two halves of a restart, the unit is inactive and has a job.
  const activity = valueOf("Job") === "" ? activities[valueOf("ActiveState")] : undefined;
  return { isEnabled: valueOf("UnitFileState").startsWith("enabled"), activity: activity ?? "changing" };
}

/** Returns true if the service runs the kernel's server, or will after a reboot. */
export function isInService({ isEnabled, activity }: ServiceState): boolean {
  return isEnabled || activity === "running" || activity === "changing";
}
