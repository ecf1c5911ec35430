import type { Ipv4 } from "../lib/ipv4.ts";
import type { Ipv6 } from "../lib/ipv6.ts";
import type { Mac } from "../lib/mac.ts";
import type { RelayPort, Uuid } from "./machine-identity.ts";

/** What a transfer cost. */
export type Transfer = {
  file: string;
  bytes: number;
  durationMs: number;
  via: "tftp" | "http";
};

/** Who asked by DHCP: the firmware's own PXE or HTTP client, an iPXE, or a running system. */
export type DhcpClientKind = "firmware" | "ipxe" | "system";

/** Whom an event is about: the port that asked, and whose it is when the inventory knows the machine by something else too. */
export type Subject = { mac: Mac; nodeId?: number };

/** `message`: for people, `array data is degraded: 2 of 3 disks`. */
export type StorageChange = {
  change:
    | "created"
    | "degraded"
    | "rebuilding"
    | "rebuilt"
    | "failed"
    | "refused"
    | "wipe-ordered"
    | "wipe-cancelled"
    | "wipe-begun";
  message: string;
};

/** An event in one machine's boot. Without a `nodeId`, the tracker looks up the node by MAC address. */
export type BootEvent = Subject & { atMs: number } & (
    | {
        kind: "offered";
        /** Absent for a proxyDHCP offer sent before the client accepted the other server's address. */
        ip?: Ipv4 | Ipv6;
        /** Another port that has this address of the node: its machine's former one, or another machine's that is taken for it. */
        heldBy?: Mac;
        /** The DHCP server that the address is of, where that is not the head. */
        server?: Ipv4;
        /** Where the head has several, the one the address is of: `10.0.2.0/24`. */
        network?: string;
        client: DhcpClientKind;
        firmware: string;
        vendorClass?: string;
        bootFile?: string;
        uuid?: Uuid;
        relayPort?: RelayPort;
      }
    | ({ kind: "loader" } & Transfer)
    | { kind: "script"; bytes: number; known: boolean }
    /** The loader was sent a script that starts the local disk. */
    | { kind: "local" }
    /** All download slots are in use. Recorded once, when the machine joins the boot queue. */
    | { kind: "waiting"; before: number }
    | ({ kind: "kernel" } & Transfer)
    | ({ kind: "initrd" } & Transfer)
    | ({ kind: "overlay" } & Transfer)
    /** The root, into a node's memory. */
    | ({ kind: "image" } & Transfer)
    /** Phases the node reports of itself (common/contract.ts). */
    | { kind: "starting"; uptimeSeconds?: number; message?: string }
    | { kind: "root"; uptimeSeconds?: number }
    | { kind: "up"; uptimeSeconds?: number }
    | { kind: "stopping" }
    /** `by`: the user who switched the machine through its BMC. */
    | { kind: "powered-on" | "powered-off"; by: string }
    | { kind: "failed"; message: string }
    /** What the node says of its disks, or is ordered to do with them. */
    | ({ kind: "storage" } & StorageChange)
    /** No heartbeat for the limit. */
    | { kind: "lost"; silentMs: number }
    | { kind: "returned" }
    /** What a node that is up says of one of its bonds. */
    | { kind: "bond"; bond: string; change: BondChange; message: string }
    /** We could not give what was asked for: the step it would have been, and why. */
    | {
        kind: "refused";
        step: RefusedStep;
        message: string;
        /** Source address of the request, if the head did not accept its sender as the node. */
        address?: string;
      }
  );

type RefusedStep = "offered" | "loader" | "script" | "kernel" | "initrd" | "overlay" | "image" | "credential";

/** A request whose sender the head did not accept as the node. `mac` is the NIC that the request named. */
export type AccessRefusal = { step: RefusedStep; message: string; address: string; mac?: Mac };

/** `failover`: another port is in use; `degraded`: ports have no link; `recovered`: all have one again. */
export type BondChange = "failover" | "degraded" | "recovered";

export type BootEventKind = BootEvent["kind"];

/** Records a boot event. Never throws or blocks. */
export type Record = (event: BootEvent) => void;
