import type { Ipv4 } from "../lib/ipv4.ts";
import type { Ipv6 } from "../lib/ipv6.ts";
import type { Mac } from "../lib/mac.ts";
import type { RelayPort, Uuid } from "./machine-identity.ts";

/** The size and duration of one download. */
export type Transfer = {
  file: string;
  bytes: number;
  durationMs: number;
  via: "tftp" | "http";
};

/** The sender of a DHCP request: the firmware's PXE or HTTP client, iPXE, or a running operating system. */
export type DhcpClientKind = "firmware" | "ipxe" | "system";

/** The machine that an event is about: the NIC that sent the request, and its node if the sender of the event knows it. */
export type Subject = { mac: Mac; nodeId?: number };

/** `message` is for display, such as `array data is degraded: 2 of 3 disks`. */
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
        /** Another NIC that holds the lease on this address: an earlier NIC of the node, or that of a machine identified as the node. */
        heldBy?: Mac;
        /** The DHCP server that assigned the address, if it was not the head. */
        server?: Ipv4;
        /** The network of the address, such as `10.0.2.0/24`. Set only if the head serves several networks. */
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
    /** The node downloaded its root file system into memory. */
    | ({ kind: "image" } & Transfer)
    /** The phases that the node reports itself (common/contract.ts). */
    | { kind: "starting"; uptimeSeconds?: number; message?: string }
    | { kind: "root"; uptimeSeconds?: number }
    | { kind: "up"; uptimeSeconds?: number }
    | { kind: "stopping" }
    /** `by`: the user who switched the machine through its BMC. */
    | { kind: "powered-on" | "powered-off"; by: string }
    | { kind: "failed"; message: string }
    /** The node reported a change of its disks, or the state of a wipe request changed. */
    | ({ kind: "storage" } & StorageChange)
    /** The node sent no heartbeat within the time limit. */
    | { kind: "lost"; silentMs: number }
    | { kind: "returned" }
    /** A running node reported a change in one of its bonds. */
    | { kind: "bond"; bond: string; change: BondChange; message: string }
    /** The head could not serve a request. `step` is the boot step that was requested, and `message` is the reason. */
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

/** `failover`: another NIC became active. `degraded`: some NICs have no link. `recovered`: all NICs have link again. */
export type BondChange = "failover" | "degraded" | "recovered";

export type BootEventKind = BootEvent["kind"];

/** Records a boot event. Never throws or blocks. */
export type Record = (event: BootEvent) => void;
