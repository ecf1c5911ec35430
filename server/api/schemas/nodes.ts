import { z } from "zod";
import {
  bondReportSchema,
  hardwareSchema,
  loadSchema,
  problemsSchema,
  storageReportSchema,
} from "../../http/agent/node-schemas.ts";
import type * as answers from "../../model/responses.ts";
import { settingsSchema } from "../../model/settings/schema.ts";
import { schemaFor } from "../schema-for.ts";
import {
  flag,
  loader,
  number,
  optionalNumber,
  optionalText,
  optionalTexts,
  phase,
  text,
  texts,
} from "./fields.ts";
import { nodeJobs } from "./jobs.ts";

const nodeUpdates = z.strictObject({ behind: flag, rebootFor: texts, errors: texts });

const inheritable = {
  image: optionalText,
  loader: loader.exactOptional(),
  kernelArguments: texts,
  options: z.array(z.strictObject({ code: number, name: text, value: text })),
  settings: settingsSchema.exactOptional(),
};

const nodeSummary = {
  name: text,
  macs: texts,
  ip: text,
  groups: texts,
  effectiveImage: text,
  phase,
  lastHeartbeatMs: optionalNumber,
};

export const nodeSchema = schemaFor<answers.NodeResponse>("Node")(
  z.strictObject({
    ...nodeSummary,
    ...inheritable,
    uuid: optionalText,
    clientIds: texts,
    relayPort: optionalText,
    imageFrom: text,
    effectiveLoader: loader,
    loaderFrom: text,
    bootsLocally: flag.exactOptional(),
    phaseSinceMs: optionalNumber,
    hardware: hardwareSchema.exactOptional(),
    load: loadSchema.exactOptional(),
    bonds: z.array(bondReportSchema.extend({ trouble: optionalText })).exactOptional(),
    missingPorts: optionalTexts,
    problems: problemsSchema.exactOptional(),
    updates: nodeUpdates.exactOptional(),
    storage: storageReportSchema.exactOptional(),
    toBeWiped: optionalTexts,
    jobs: nodeJobs,
    sshHostKey: text,
    machineId: text,
    addedAtMs: number,
  }),
);

export const briefNodeSchema = schemaFor<answers.BriefNodeResponse>()(
  z.strictObject({
    ...nodeSummary,
    storage: optionalText,
    hardware: z
      .strictObject({
        cpu: z.strictObject({ model: text, threads: number }),
        memoryBytes: number,
        nics: z.array(z.strictObject({ name: text, linkUp: flag })),
      })
      .exactOptional(),
    linkTroubles: optionalTexts,
    problems: problemsSchema.exactOptional(),
    updates: nodeUpdates.exactOptional(),
    jobs: optionalText,
  }),
);

export const nodeOriginsSchema = schemaFor<answers.NodeOriginsResponse>()(
  z.strictObject({
    name: text,
    values: z.array(z.strictObject({ place: text, value: z.unknown(), text, from: text })),
  }),
);

export const groupSchema = schemaFor<answers.GroupResponse>("Group")(
  z.strictObject({ name: text, groups: optionalTexts, ...inheritable }),
);

export const groupsSchema = schemaFor<answers.GroupsResponse>()(
  z.strictObject({ groups: z.array(groupSchema) }),
);
