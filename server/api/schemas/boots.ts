import { z } from "zod";
import type * as answers from "../../model/responses.ts";
import type { RelayPort } from "../../model/machine-identity.ts";
import { schemaFor } from "../schema-for.ts";
import {
  branded,
  flag,
  ipv4,
  ipv6,
  mac,
  number,
  optionalNumber,
  optionalText,
  phase,
  text,
  texts,
  uuid,
} from "./fields.ts";

export const leaseSchema = schemaFor<answers.LeaseResponse>("Lease")(
  z.strictObject({
    ip: ipv4,
    client: text,
    mac,
    hostname: optionalText,
    state: z.enum(["bound", "released", "declined"]),
    startedAtMs: number,
    expiresAtMs: number,
    node: optionalText,
    origin: z.enum(["reserved", "pool"]),
    expired: flag,
  }),
);

export const discoveredMachineSchema = schemaFor<answers.DiscoveredMachineResponse>("DiscoveredMachine")(
  z.strictObject({
    mac,
    firstSeenMs: number,
    lastSeenMs: number,
    firmware: optionalText,
    vendorClass: optionalText,
    ip: ipv4.exactOptional(),
    uuid: uuid.exactOptional(),
    relayPort: optionalText,
  }),
);

export const discoveredSchema = schemaFor<answers.DiscoveredResponse>()(
  z.strictObject({
    machines: z.array(discoveredMachineSchema),
  }),
);

const event = z.strictObject({
  mac,
  nodeId: optionalNumber,
  atMs: number,
  sequence: number,
  node: optionalText,
  boot: number,
  text,
});

export const eventSchema = schemaFor<answers.EventResponse>("Event")(
  z.discriminatedUnion("kind", [
    event.extend({
      kind: z.literal("offered"),
      ip: z.union([ipv4, ipv6]).exactOptional(),
      heldBy: mac.exactOptional(),
      server: ipv4.exactOptional(),
      network: optionalText,
      client: z.enum(["firmware", "ipxe", "system"]),
      firmware: text,
      vendorClass: optionalText,
      bootFile: optionalText,
      uuid: uuid.exactOptional(),
      relayPort: branded<RelayPort>(text).exactOptional(),
    }),
    event.extend({
      kind: z.enum(["loader", "kernel", "initrd", "overlay", "image"]),
      file: text,
      bytes: number,
      durationMs: number,
      via: z.enum(["tftp", "http"]),
    }),
    event.extend({ kind: z.literal("script"), bytes: number, known: flag }),
    event.extend({ kind: z.literal("waiting"), before: number }),
    event.extend({ kind: z.literal("starting"), uptimeSeconds: optionalNumber, message: optionalText }),
    event.extend({ kind: z.enum(["root", "up"]), uptimeSeconds: optionalNumber }),
    event.extend({ kind: z.enum(["stopping", "returned", "local"]) }),
    event.extend({ kind: z.enum(["powered-on", "powered-off"]), by: text }),
    event.extend({ kind: z.literal("failed"), message: text }),
    event.extend({
      kind: z.literal("storage"),
      change: z.enum([
        "created",
        "degraded",
        "rebuilding",
        "rebuilt",
        "failed",
        "refused",
        "wipe-ordered",
        "wipe-cancelled",
        "wipe-begun",
      ]),
      message: text,
    }),
    event.extend({ kind: z.literal("lost"), silentMs: number }),
    event.extend({
      kind: z.literal("bond"),
      bond: text,
      change: z.enum(["failover", "degraded", "recovered"]),
      message: text,
    }),
    event.extend({
      kind: z.literal("refused"),
      step: z.enum(["offered", "loader", "script", "kernel", "initrd", "overlay", "image", "credential"]),
      message: text,
      address: text.exactOptional(),
    }),
  ]),
);

export const eventsSchema = schemaFor<answers.EventsResponse>()(
  z.strictObject({ events: z.array(eventSchema) }),
);

export const whySchema = schemaFor<answers.WhyResponse>("Diagnosis")(
  z.strictObject({
    subject: text,
    phase,
    summary: text,
    steps: z.array(
      z.strictObject({
        step: text,
        state: z.enum(["done", "failed", "missing", "waiting"]),
        atMs: optionalNumber,
        sinceStartMs: optionalNumber,
        bytes: optionalNumber,
        durationMs: optionalNumber,
        text,
      }),
    ),
    findings: texts,
    tryNext: texts,
    power: z.enum(["on", "off", "unknown"]).exactOptional(),
  }),
);

export const renderSchema = schemaFor<answers.RenderResponse>()(
  z.strictObject({
    node: text,
    image: text,
    network: optionalText,
    dhcp: z.array(
      z.strictObject({
        client: text,
        options: z.array(z.strictObject({ name: text, value: text, from: optionalText })),
      }),
    ),
    bootScript: text,
    kernelArguments: text,
    files: z.array(
      z.strictObject({ path: text, mode: text, bytes: number, text: optionalText, secret: flag }),
    ),
  }),
);
