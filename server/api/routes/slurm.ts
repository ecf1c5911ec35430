import { z } from "zod";
import {
  disableSlurmSchema,
  enableSlurmSchema,
  type SlurmChangeResponse,
  type SlurmStatusResponse,
} from "../../model/slurm.ts";
import { jsonRoute, type RouteTable } from "../route.ts";
import { schemaFor } from "../schema-for.ts";
import { imageArchitectures } from "../../model/image-architecture.ts";
import { flag, text } from "../schemas/fields.ts";

const texts = z.array(text);

const changeSchema = schemaFor<SlurmChangeResponse>()(
  z.strictObject({
    dryRun: flag,
    changed: texts,
    unchanged: texts,
    failed: z.array(z.strictObject({ name: text, message: text })),
    lines: texts,
    images: z.array(
      z.strictObject({
        reference: text,
        architecture: z.enum(imageArchitectures),
        version: text.exactOptional(),
        missingPackages: texts,
      }),
    ),
  }),
);

const statusSchema = schemaFor<SlurmStatusResponse>()(
  z.strictObject({
    enabled: flag,
    controller: z.strictObject({ running: flag, detail: text }),
    nodes: z.array(
      z.strictObject({ name: text, phase: text, state: text.exactOptional(), reason: text.exactOptional() }),
    ),
    problems: texts,
  }),
);

export const slurmRoutes = {
  "GET /api/v1/slurm": jsonRoute({
    summary: "Show the state of Slurm's controller and nodes",
    role: "viewer",
    response: statusSchema,
    handler: (_request, { slurm }) => slurm.status(),
  }),
  "POST /api/v1/slurm/enable": jsonRoute({
    summary: "Add a range of nodes to Slurm; their images must have Slurm's packages",
    role: "admin",
    request: enableSlurmSchema,
    response: changeSchema,
    handler: (request, { slurm, author }) => slurm.enable(request, author),
  }),
  "POST /api/v1/slurm/disable": jsonRoute({
    summary: "Remove a range of nodes from Slurm, or remove Slurm",
    role: "admin",
    request: disableSlurmSchema,
    response: changeSchema,
    handler: (request, { slurm, author }) => slurm.disable(request, author),
  }),
} satisfies RouteTable;
