import type { ProcessorArchitecture } from "./architecture.ts";

/**
 * Before a reboot, the agent asks the head whether to use kexec. It sends this request with its credential:
 *
 *     POST /next-boot    NextBootRequest    200: NextBoot
 */
export type NextBootRequest = {
  architecture: ProcessorArchitecture;
  /** Why this node cannot use kexec, or why its attempt has failed. */
  obstacle?: string;
};

/** The URLs of a boot's files. */
export type BootFileUrls = { kernel: string; initrd: string; overlay: string };

/** `later`: the node is in the boot queue, or its reboot was cancelled. `sources` are alternatives, the preferred one first. */
export type NextBoot =
  | { kind: "firmware" }
  | { kind: "later" }
  | { kind: "kexec"; sources: readonly BootFileUrls[]; commandLine: string };
