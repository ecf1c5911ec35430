import type { ClusterNode } from "./node.ts";
import type { BmcInventory, BmcPart } from "./responses/bmc.ts";
import type { Bmc } from "./settings/bmc.ts";

export const powerStates = ["on", "off", "unknown"] as const;
export type PowerState = (typeof powerStates)[number];

/** A power state as a BMC reports it. The API shows `powering-on`, `powering-off` and `paused` as `on`. */
export type PowerReading = PowerState | "powering-on" | "powering-off" | "paused";

export const powerChanges = ["on", "off", "cycle", "shutdown", "reset"] as const;
export type PowerChange = (typeof powerChanges)[number];

/** `shutdown` is a short press of the power button, which the operating system handles. `reset` is the reset button. */
export type PowerButton = Extract<PowerChange, "shutdown" | "reset">;

/** Returns true for the actions after which a machine boots. */
export function startsMachine(action: PowerChange): boolean {
  return action !== "off" && action !== "shutdown";
}

/** The machine that a power driver (such as IPMI or Redfish) acts on. */
export type PowerTarget = {
  node: ClusterNode;
  bmc: Bmc;
  /** The machine's firmware type, from the settings or from its last boot. Undefined if it is unknown. */
  firmware: Bmc["firmware"];
  /** If true, the BMC's TLS certificate (Redfish) is accepted even if it differs from the stored one. */
  acceptCertificate: boolean;
  /** Aborted on timeout. The driver must then stop the programs and requests that it started. */
  signal: AbortSignal;
  /** Receives the answer to each request that reads: a Redfish path with its body and HTTP status, or an ipmitool command with its output. */
  onAnswer?: (request: string, body: unknown, status?: number) => void;
};

/**
 * One session with a BMC. Its methods are called one at a time. They throw the errors of `server/nodes/power/failures.ts`, and the kind of the
 * error decides whether the call is retried.
 */
export type PowerControl = {
  state: () => Promise<PowerReading>;
  /** Switches the power on or off. The BMC may apply the change after this call has returned. */
  set: (state: "on" | "off") => Promise<void>;
  /** Reads which machine the BMC controls. Absent if the driver cannot. */
  identity?: () => Promise<BmcIdentity>;
  /** Presses a button of a machine that is on. Absent if the driver cannot do that. */
  press?: (button: PowerButton) => Promise<void>;
  /** Makes the next boot a network boot, and verifies that the BMC stored this. Absent if the driver cannot choose the boot device. */
  bootFromNetwork?: () => Promise<void>;
  /** Returns whether the BMC is still set to boot from the network. Absent if the driver cannot read the boot device. */
  willBootFromNetwork?: () => Promise<boolean>;
  /** Reads what the BMC knows about the machine. Absent if the driver cannot. */
  inventory?: (parts: readonly BmcPart[]) => Promise<BmcInventory>;
  /** Makes another account of the BMC an administrator that can log in. Absent if the driver cannot. */
  admit?: (user: string) => Promise<void>;
  /** Returns how long ago the machine was reset or powered on. Undefined if it is off, or if the BMC's time cannot be trusted. */
  resetAgoMs?: () => Promise<number | undefined>;
  /** Switches the locator LED. Absent if the driver cannot. */
  locate?: (isLit: boolean) => Promise<LocatorResult>;
  close?: () => Promise<void>;
};

/** The identifiers of a machine as its BMC sends them. They may be placeholders, and the bytes of the UUID may have any order. */
export type BmcIdentity = { uuid?: string | undefined; serial?: string | undefined };

/** `seconds` is set if the BMC switches the LED off again by itself. */
export type LocatorResult = { seconds?: number };

/** An open serial console. */
export type ConsoleLink = {
  write: (bytes: Uint8Array) => void;
  close: () => Promise<void>;
  /** Resolves with the reason when the connection has ended. */
  ended: Promise<string>;
};

export type ConsoleOptions = {
  onData: (bytes: Buffer) => void;
  /** Disconnects another client of the BMC's console first. */
  force: boolean;
};

export type PowerDriver = {
  control: (target: PowerTarget) => PowerControl;
  /** Advice that is shown to the administrator if the BMC does not respond at all. */
  silenceHint?: string;
  /** Opens the serial console; absent if the driver has none. `target.signal` aborts only the attempt to connect. */
  console?: (target: PowerTarget, options: ConsoleOptions) => Promise<ConsoleLink>;
};

/** Returns true if an action ends the running system. */
export function stopsMachine(action: PowerChange): boolean {
  return action !== "on";
}

/** Returns true if an action ends the running system and relies on the next boot. */
export function restartsMachine(action: PowerChange): boolean {
  return action === "cycle" || action === "reset";
}
