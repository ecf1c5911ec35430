import type { ClusterNode } from "./node.ts";
import type { Bmc } from "./settings/bmc.ts";

export const powerStates = ["on", "off", "unknown"] as const;
export type PowerState = (typeof powerStates)[number];

export const powerChanges = ["on", "off", "cycle"] as const;
export type PowerChange = (typeof powerChanges)[number];

/** The machine that a power driver (such as IPMI or Redfish) acts on. */
export type PowerTarget = {
  node: ClusterNode;
  bmc: Bmc;
  isUefi: boolean;
  /** Accepts a Redfish certificate that differs from the remembered one. */
  acceptCertificate: boolean;
  /** Aborted on timeout. The driver must then stop the programs and requests that it started. */
  signal: AbortSignal;
};

/** One session with a BMC. Its methods throw AppError, and are called one at a time. */
export type PowerControl = {
  state: () => Promise<PowerState>;
  /** Asks the BMC to switch the power on or off. The power may change only after the promise has resolved. */
  set: (state: "on" | "off") => Promise<void>;
  /** Absent if the driver cannot choose the boot device. */
  bootFromNetwork?: () => Promise<void>;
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
  /** Absent if the driver has no console. `target.signal` limits only the time to connect. */
  console?: (target: PowerTarget, options: ConsoleOptions) => Promise<ConsoleLink>;
};
