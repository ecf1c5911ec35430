import { z } from "zod";
import {
  bondReportSchema,
  diskContentSchema,
  hardwareSchema,
  loadSchema,
  problemsSchema,
  rebootReportSchema,
  storageReportSchema,
} from "../http/agent/node-schemas.ts";
import type { Ipv4 } from "../lib/ipv4.ts";
import type { Ipv6 } from "../lib/ipv6.ts";
import type { Mac } from "../lib/mac.ts";
import type * as answers from "../model/responses.ts";
import { loaderKinds } from "../model/arch.ts";
import type { ChangeResponse, ChangeResult } from "../model/change-requests.ts";
import type { JobStatusResponse } from "../model/job-rules.ts";
import type { RelayPort, Uuid } from "../model/machine-identity.ts";
import { bootSteps } from "../model/phase.ts";
import type { ClusterResponse, HistoryResponse, PlanResponse } from "../model/plan-responses.ts";
import { settingsSchema } from "../model/settings/schema.ts";
import type { WipeDisksResponse } from "../model/wipe-orders.ts";
import { schemaFor } from "./schema-for.ts";

// The fields are documented on the types in model/.

const text = z.string();
const texts = z.array(text);
const number = z.number();
const flag = z.boolean();
const optionalText = text.exactOptional();
const optionalTexts = texts.exactOptional();
const optionalNumber = number.exactOptional();
const counters = z.record(text, number);
const phase = z.enum(["new", ...bootSteps, "lost", "down", "failed", "local"]);
const loader = z.enum(loaderKinds);

function branded<T extends string>(schema: z.ZodType<string>): z.ZodType<T> {
  return schema as z.ZodType<T>;
}

const mac = branded<Mac>(z.mac());
const ipv4 = branded<Ipv4>(z.ipv4());
const ipv6 = branded<Ipv6>(z.ipv6());
const uuid = branded<Uuid>(z.guid());

// The head

export const statusSchema = schemaFor<answers.StatusResponse>()(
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
          "agent",
          "database",
          "schedules",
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

// Jobs and disks

const drain = z.strictObject({ atMs: number, by: text, evicts: flag }).exactOptional();

const nodeJobs = z.strictObject({
  drained: drain,
  rebooting: drain,
  blocked: z.literal(true).exactOptional(),
  limit: optionalNumber,
  guests: optionalNumber,
  settled: flag.exactOptional(),
  reboot: rebootReportSchema.exactOptional(),
});

export const jobRulesSchema = schemaFor<JobStatusResponse>()(
  z.strictObject({
    running: flag,
    nodes: z.array(nodeJobs.extend({ name: text, phase, bootId: optionalNumber })),
  }),
);

export const wipeDisksSchema = schemaFor<WipeDisksResponse>()(
  z.strictObject({ node: text, dryRun: flag, cancelled: flag, disks: z.array(diskContentSchema) }),
);

// Nodes and groups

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

export const nodeSchema = schemaFor<answers.NodeResponse>()(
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
    jobs: optionalText,
  }),
);

export const nodeOriginsSchema = schemaFor<answers.NodeOriginsResponse>()(
  z.strictObject({
    name: text,
    values: z.array(z.strictObject({ place: text, value: z.unknown(), text, from: text })),
  }),
);

export const groupsSchema = schemaFor<answers.GroupsResponse>()(
  z.strictObject({ groups: z.array(z.strictObject({ name: text, groups: optionalTexts, ...inheritable })) }),
);

const changeFields = {
  dryRun: flag,
  changed: texts,
  unchanged: texts,
  failed: z.array(z.strictObject({ name: text, message: text })),
  lines: texts,
};

export const changeSchema = schemaFor<ChangeResponse>()(z.strictObject(changeFields));

// The cluster file and the history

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

export const changeResultSchema = schemaFor<ChangeResult>()(
  z.strictObject({ ...changeFields, changes: plannedChanges }),
);

export const planSchema = schemaFor<PlanResponse>()(
  z.strictObject({
    hash: text,
    groups: plannedChanges,
    nodes: plannedChanges,
    reboots: z.array(z.strictObject({ node: text, up: flag, because: texts })),
    protected: texts,
    applied: flag,
    number: optionalNumber,
  }),
);

export const historySchema = schemaFor<HistoryResponse>()(
  z.strictObject({
    changes: z.array(
      z.strictObject({ number, atMs: number, user: text, command: text, summary: text, lines: texts }),
    ),
  }),
);

// Images

export const imagesSchema = schemaFor<answers.ImagesResponse>()(
  z.strictObject({
    images: z.array(
      z.strictObject({
        name: text,
        version: text,
        architecture: z.enum(["amd64", "arm64"]),
        root: text,
        kernel: text,
        initrd: text,
        kernelVersion: text,
        kernelArguments: texts,
        builtAtMs: number,
        inputsDigest: text,
        current: flag,
        tags: texts,
        squashfs: optionalText,
        squashfsBytes: optionalNumber,
        source: optionalText,
        bytes: number,
        users: z.strictObject({ site: flag, groups: texts, nodes: texts, running: texts }),
      }),
    ),
    unreadable: z
      .array(z.strictObject({ name: text, version: text, tags: texts, message: text, hint: text }))
      .exactOptional(),
  }),
);

export const imageChangeSchema = schemaFor<answers.ImageChangeResponse>()(
  z.strictObject({ dryRun: flag, lines: texts, changed: texts, freedBytes: number }),
);

// Boots

export const leaseSchema = schemaFor<answers.LeaseResponse>()(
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

export const discoveredSchema = schemaFor<answers.DiscoveredResponse>()(
  z.strictObject({
    machines: z.array(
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
    ),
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

export const eventSchema = schemaFor<answers.EventResponse>()(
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

export const whySchema = schemaFor<answers.WhyResponse>()(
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
