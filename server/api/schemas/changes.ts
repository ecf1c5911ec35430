import { z } from "zod";
import type { ChangeResponse, ChangeResult } from "../../model/change-requests.ts";
import type {
  ClusterResponse,
  HistoryEntryResponse,
  HistoryResponse,
  PlanResponse,
} from "../../model/plan-responses.ts";
import { schemaFor } from "../schema-for.ts";
import { flag, number, optionalNumber, optionalText, reason, text, texts } from "./fields.ts";

const changeFields = {
  dryRun: flag,
  changed: texts,
  unchanged: texts,
  failed: z.array(z.strictObject({ name: text, message: text })),
  lines: texts,
};

export const changeSchema = schemaFor<ChangeResponse>()(z.strictObject(changeFields));

export const clusterSchema = schemaFor<ClusterResponse>()(z.strictObject({ text }));

const plannedChanges = z.array(
  z.strictObject({
    name: text,
    change: z.enum(["added", "removed", "changed"]),
    renamedFrom: optionalText,
    values: z.array(
      z.strictObject({
        path: text,
        before: z.unknown().exactOptional(),
        after: z.unknown().exactOptional(),
        chosen: flag.exactOptional(),
      }),
    ),
  }),
);

export const changeResultSchema = schemaFor<ChangeResult>("ChangeResult")(
  z.strictObject({
    ...changeFields,
    failed: z.array(z.strictObject({ name: text, message: text, reason })),
    changes: plannedChanges,
  }),
);

export const planSchema = schemaFor<PlanResponse>("Plan")(
  z.strictObject({
    hash: text,
    groups: plannedChanges,
    nodes: plannedChanges,
    services: plannedChanges.exactOptional(),
    reboots: z.array(z.strictObject({ node: text, up: flag, because: texts })),
    protected: texts,
    applied: flag,
    number: optionalNumber,
  }),
);

export const historyEntrySchema = schemaFor<HistoryEntryResponse>("HistoryEntry")(
  z.strictObject({ number, atMs: number, user: text, command: text, summary: text, lines: texts }),
);

export const historySchema = schemaFor<HistoryResponse>()(
  z.strictObject({
    changes: z.array(historyEntrySchema),
  }),
);
