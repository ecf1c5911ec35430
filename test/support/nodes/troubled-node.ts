import type { NodeReport } from "../../../common/contract.ts";
import { idleMachine } from "./simulated-agent.ts";

const disk = { bytes: 1e12, rotational: true };

/** A report with the fields that explain a fault, apart from those about storage. */
export const troubledReport = {
  uptimeSeconds: 60,
  load: idleMachine.load(),
  hardware: {
    ...idleMachine.hardware(),
    disks: [
      { ...disk, name: "sda", smart: "passed", smartState: "passed" },
      { ...disk, name: "sdb", smart: "failing (unreadable sectors: 8)", smartState: "failing" },
      { ...disk, name: "sdc", smart: "not read yet", smartState: "unread" },
      { ...disk, name: "sdd", smart: "not read: the check is disabled", smartState: "disabled" },
    ],
  },
  bonds: [
    {
      name: "bond0",
      mode: "802.3ad",
      up: true,
      failovers: 0,
      reason: "the switch sends no LACP",
      ports: [
        { name: "eth0", up: true, failures: 0 },
        { name: "eth1", up: false, failures: 0, reason: "it is in another aggregator" },
      ],
    },
  ],
  problems: [
    { kind: "disk", subject: "S1", message: "sdb: SMART: failing (unreadable sectors: 8)", cause: "smart" },
    { kind: "disk", subject: "S2", message: "sdc: the kernel has taken it offline", cause: "offline" },
    {
      kind: "nic",
      subject: "eth2",
      message: "port 2 at 0000:03:00.0 is not used",
      offer: { address: "0000:03:00.0", port: 2 },
    },
  ],
} as const satisfies NodeReport;
