import type { Mac } from "../../base/lib/mac.ts";
import type { EventResponse } from "./responses/events.ts";

/** Splits a type with several `kind` values into a union with one member per value, so that `Extract` can select by `kind`. */
type ByKind<Fields, Kind> = Kind extends unknown ? Fields & { kind: Kind } : never;

/** Converts the API's event type to the stored one, by removing the fields that exist only in API responses. */
type AsRecorded<Event> = Event extends EventResponse
  ? ByKind<Omit<Event, "kind" | "sequence" | "node" | "boot" | "text">, Event["kind"]>
  : never;

/** An event in one machine's boot. Without a `nodeId`, the tracker looks up the node by MAC address. */
export type BootEvent = AsRecorded<EventResponse>;

export type BootEventKind = BootEvent["kind"];

export type EventOf<Kind extends BootEventKind> = Extract<BootEvent, { kind: Kind }>;

/** The machine that an event is about: the MAC address that sent the request, and the node ID if it is known. */
export type Subject = Pick<BootEvent, "mac" | "nodeId">;

export type Transfer = Pick<EventOf<"loader">, "file" | "bytes" | "durationMs" | "via" | "cache">;
export type DhcpClientKind = EventOf<"offered">["client"];
export type StorageChange = Pick<EventOf<"storage">, "change" | "message">;
export type BondChange = EventOf<"bond">["change"];

/** A request that was refused because its sender may not act as the node. `mac` is the MAC address in the request's path. */
export type AccessRefusal = Pick<EventOf<"refused">, "step" | "message" | "lacks"> & {
  address: string;
  mac?: Mac;
};

/** Records a boot event. Never throws or blocks. */
export type Record = (event: BootEvent) => void;
