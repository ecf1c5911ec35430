import { z } from "zod";
import type * as answers from "../../model/responses.ts";
import { schemaFor } from "../schema-for.ts";
import { counters, flag, loader, number, optionalText, text, texts } from "./fields.ts";

export const statusSchema = schemaFor<answers.StatusResponse>("Status")(
  z.strictObject({
    version: text,
    running: flag,
    starting: flag.exactOptional(),
    pid: number,
    startedAtMs: number,
    config: text,
    interface: text,
    address: text,
    subnet: text,
    networks: z.array(z.strictObject({ subnet: text, wire: text, pool: optionalText })),
    pool: optionalText,
    parts: z.array(
      z.strictObject({
        name: z.enum([
          "dhcp",
          "proxy-dhcp",
          "dhcp6",
          "tftp",
          "http",
          "nfs",
          "frontend",
          "dns",
          "nat",
          "ntp",
          "logs",
          "agent",
          "database",
          "accounts",
          "slurm",
          "schedules",
          "consoles",
          "image-builds",
        ]),
        state: z.enum(["running", "degraded", "starting", "backing-off", "failed", "stopped"]),
        detail: text,
        counters,
      }),
    ),
    nodes: counters,
    degraded: texts,
    loaders: z.array(loader),
    storage: counters,
    drained: texts,
    unknownMachines: number,
    leases: number,
    images: number,
    api: z.union([z.strictObject({ url: text }), z.strictObject({ problem: text })]).exactOptional(),
  }),
);

export const checkSchema = schemaFor<answers.CheckResponse>()(
  z.strictObject({
    faults: z.array(z.strictObject({ place: text, message: text })),
    problems: z
      .array(z.strictObject({ subject: z.enum(["database", "image store"]), message: text, hint: text }))
      .exactOptional(),
  }),
);

export const snapshotSchema = schemaFor<answers.SnapshotResponse>()(z.strictObject({ file: text }));
