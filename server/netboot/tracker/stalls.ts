import type { BootEvent } from "../../state/model/boot-event.ts";
import type { HeadFault } from "../../state/model/problem.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { Phase } from "../../state/model/phase.ts";

type Stall = {
  subject: string;
  node?: ClusterNode;
  phase: Phase;
  events: readonly BootEvent[];
  headFaults: readonly HeadFault[];
};

/** How long a node may be silent after each step before it counts as stalled. The limits allow for slow firmware and emulation. */
export const patienceMs: Readonly<Record<string, number>> = {
  offered: 30_000,
  loader: 30_000,
  script: 30_000,
  kernel: 60_000,
  initrd: 60_000,
  overlay: 120_000,
  starting: 60_000,
  root: 180_000,
};

/** Returns "; the initrd reported: …" if the initrd's latest message names what blocks the boot, or else an empty string. */
function initrdError(events: readonly BootEvent[]): string {
  const last = events.findLast(({ kind }) => kind === "starting" || kind === "root");
  const message = last?.kind === "starting" ? (last.message ?? "") : "";
  return /^(?:waiting:|root not mounted)/.test(message) ? `; the initrd reported: ${message}` : "";
}

/** Debian's iPXE for arm64 replaces the firmware's NIC driver with its own, which fails on some NICs. GRUB uses the firmware's. */
function arm64Advice(subject: string, events: readonly BootEvent[]): string[] {
  const loader = events.findLast((event) => event.kind === "loader");
  if (loader?.kind !== "loader" || !loader.file.endsWith("ipxe-arm64.efi")) return [];
  return [`provision set-node ${subject} --loader grub    (iPXE's own driver may not work with this NIC)`];
}

/** Returns the usual causes of a stall after the current boot step, and what to try. */
export function likelyCause({ subject, node, phase, headFaults, events }: Stall): {
  cause: string;
  tryNext: string[];
} {
  const [fault] = headFaults;
  if (fault !== undefined) return { cause: fault.message, tryNext: [fault.hint] };
  const console = "check the node's console";
  switch (phase) {
    case "offered": {
      return {
        cause:
          "it was offered an address but did not download the boot loader. Likely causes: another DHCP server answered, a firewall blocks TFTP (UDP port 69), or the node was powered off",
        tryNext: [
          "provision events --follow",
          console,
          "set dhcp.broadcast to always in the configuration    (for firmware that ignores unicast DHCP replies)",
        ],
      };
    }
    case "loader": {
      return {
        cause:
          "the boot loader did not start. Likely causes: Secure Boot rejected the unsigned loader, or the node was powered off",
        tryNext: [
          ...arm64Advice(subject, events),
          `provision set-node ${subject} --loader shim    (a signed loader for Secure Boot)`,
          "or disable Secure Boot in the node's firmware",
          console,
        ],
      };
    }
    case "script":
    case "kernel":
    case "initrd": {
      return {
        cause:
          "the boot loader did not finish its downloads. Likely causes: too little memory, a faulty cable, or the node was powered off",
        tryNext: [...arm64Advice(subject, events), console],
      };
    }
    case "overlay": {
      return {
        cause:
          "the kernel was downloaded, but the initrd never contacted the head. Likely causes: a kernel panic, or no driver or firmware for the NIC",
        tryNext: [console, `provision render ${subject}    (shows the kernel arguments)`],
      };
    }
    case "starting": {
      return {
        cause: `the initrd started but has not mounted the root file system${initrdError(events)}`,
        tryNext: ["provision status    (shows the state of the NFS server)", console],
      };
    }
    default: {
      return {
        cause: `the root file system is mounted, but the agent has not contacted the head${initrdError(events)}`,
        tryNext: [`ssh root@${node?.ip ?? subject} journalctl -u provision-agent`, console],
      };
    }
  }
}
