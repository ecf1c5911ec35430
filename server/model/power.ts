import type { ClusterNode } from "./node.ts";
import type { Bmc } from "./settings/bmc.ts";

export const powerStates = ["on", "off", "unknown"] as const;
export type PowerState = (typeof powerStates)[number];

/** A power state as a BMC reports it. Responses show the three additional ones as `on`. */
export type PowerReading = PowerState | "powering-on" | "powering-off" | "paused";

export const powerChanges = ["on", "off", "cycle"] as const;
export type PowerChange = (typeof powerChanges)[number];

/** The machine that a power driver (such as IPMI or Redfish) acts on. */
export type PowerTarget = {
  node: ClusterNode;
  bmc: Bmc;
  /** The firmware type of the machine, or undefined if it is neither set nor has been seen. */
  firmware: Bmc["firmware"];
  /** Accepts a Redfish certificate that differs from the remembered one. */
  acceptCertificate: boolean;
  /** Aborted on timeout. The driver must then stop the programs and requests that it started. */
  signal: AbortSignal;
};

/**
 * One session with a BMC. Its methods are called one at a time, and may be repeated. They throw the errors of
 * `server/power/failures.ts`, whose kind decides whether a request is repeated.
 */
export type PowerControl = {
  state: () => Promise<PowerReading>;
  /** Requests a state. It may take effect later. */
  set: (state: "on" | "off") => Promise<void>;
  /** Sets the device of the next boot, and reads it back. Absent if the driver cannot choose the boot device. */
  bootFromNetwork?: () => Promise<void>;
  /** Returns whether the BMC still has what `bootFromNetwork` has set. Absent if the driver cannot read that. */
  willBootFromNetwork?: () => Promise<boolean>;
  close?: () => Promise<void>;
};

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
  /** What to check if the BMC does not respond at all. */
  silenceHint?: string;
  /** Absent if the driver has no console. `target.signal` limits only the time to connect. */
  console?: (target: PowerTarget, options: ConsoleOptions) => Promise<ConsoleLink>;
};
