import type { Mac } from "../lib/mac.ts";
import type { EventResponse } from "./responses/events.ts";

/** Gives each kind its own member of the union, so that `Extract` can select it. */
type ByKind<Fields, Kind> = Kind extends unknown ? Fields & { kind: Kind } : never;

/** Removes the fields that only a response has. */
type AsRecorded<Event> = Event extends EventResponse
  ? ByKind<Omit<Event, "kind" | "sequence" | "node" | "boot" | "text">, Event["kind"]>
  : never;

/** An event in one machine's boot. Without a `nodeId`, the tracker looks up the node by MAC address. */
export type BootEvent = AsRecorded<EventResponse>;

export type BootEventKind = BootEvent["kind"];

type EventOf<Kind extends BootEventKind> = Extract<BootEvent, { kind: Kind }>;

/** The machine that an event is about: the NIC that sent the request, and its node if the sender of the event knows it. */
export type Subject = Pick<BootEvent, "mac" | "nodeId">;

export type Transfer = Pick<EventOf<"loader">, "file" | "bytes" | "durationMs" | "via">;
export type DhcpClientKind = EventOf<"offered">["client"];
export type StorageChange = Pick<EventOf<"storage">, "change" | "message">;
export type BondChange = EventOf<"bond">["change"];

/** A request whose sender the head did not accept as the node. `mac` is the NIC that the request named. */
export type AccessRefusal = { step: EventOf<"refused">["step"]; message: string; address: string; mac?: Mac };

/** Records a boot event. Never throws or blocks. */
export type Record = (event: BootEvent) => void;
