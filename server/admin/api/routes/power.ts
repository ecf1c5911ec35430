import { z } from "zod";
import { powerRequestSchema } from "../../../state/model/requests.ts";
import { bmcInventorySchema, bmcParts, bmcSetupSchema } from "../../../state/model/responses/bmc.ts";
import { consoleOutputSchema, powerSchema } from "../../../state/model/responses/power.ts";
import { nameSchema, rangeFilterSchema } from "../request-schemas.ts";
import { jsonRoute, pageRoute, type RouteTable } from "../route.ts";

const { range } = powerRequestSchema.shape;
const position = z.int().min(0);

export const powerRoutes = {
  "GET /api/v1/power": jsonRoute({
    summary: "Ask the BMCs of nodes for their power state",
    role: "viewer",
    request: z.strictObject({ range }),
    response: powerSchema,
    handler: (request, { power, signal }) => power.status(request.range, { signal }),
  }),
  "POST /api/v1/power/certificates": jsonRoute({
    summary: "Accept the current certificates of the nodes' Redfish services, and return the power states",
    role: "admin",
    request: z.strictObject({ range }),
    response: powerSchema,
    handler: (request, { power, signal }) => power.status(request.range, { acceptCertificate: true, signal }),
  }),
  "GET /api/v1/bmc-setups": pageRoute({
    summary: "List how far the nodes have set up their BMCs",
    role: "viewer",
    filter: rangeFilterSchema,
    item: bmcSetupSchema,
    items: (filter, { bmc }) => bmc.status(filter.range),
  }),
  "GET /api/v1/bmc-inventory": jsonRoute({
    summary: "Read the health, the firmware versions, the BIOS settings or the hardware event logs of nodes",
    role: "operator",
    slow: true,
    request: z.strictObject({ range, part: z.enum(bmcParts) }),
    response: z.strictObject({ nodes: z.array(bmcInventorySchema) }),
    handler: async (request, { bmc, signal }) => ({
      nodes: await bmc.inventory(request.range, request.part, signal),
    }),
  }),
  "GET /api/v1/nodes/:name/bmc-recording": jsonRoute({
    summary: "Read the whole inventory of a node's BMC, and return its responses too",
    role: "admin",
    slow: true,
    request: nameSchema,
    response: z.strictObject({
      inventory: bmcInventorySchema.omit({ name: true }),
      recording: z
        .record(z.string(), z.unknown())
        .describe("The response to each Redfish path or IPMI command."),
    }),
    handler: ({ name }, { bmc, signal }) => bmc.record(name, signal),
  }),
  "GET /api/v1/nodes/:name/bmc-login": jsonRoute({
    summary: "Get the account that the head has created on a node's BMC, with its password",
    role: "admin",
    request: nameSchema,
    response: z.strictObject({ user: z.string(), password: z.string() }),
    handler: ({ name }, { bmc }) => bmc.login(name),
  }),
  // A console can have a root shell, and shows what was typed into it.
  "POST /api/v1/nodes/:name/console": jsonRoute({
    summary: "Connect to a node's serial console",
    role: "admin",
    request: nameSchema.extend({
      force: z.boolean().exactOptional().describe("Disconnects another client of the BMC's console."),
    }),
    response: z.strictObject({ next: position.describe("The value of `after` for the first read.") }),
    handler: ({ name, force = false }, { consoles }) => consoles.open(name, force),
  }),
  "GET /api/v1/nodes/:name/console": jsonRoute({
    summary: "Read from an open console, waiting up to 10 seconds for output",
    role: "admin",
    interactive: true,
    request: nameSchema.extend({ after: position }),
    response: consoleOutputSchema,
    handler: ({ name, after }, { consoles, signal }) => consoles.read(name, after, signal),
  }),
  "POST /api/v1/nodes/:name/console/input": jsonRoute({
    summary: "Type into an open console",
    role: "admin",
    interactive: true,
    request: nameSchema.extend({ data: z.base64().max(128 * 1024) }),
    response: z.strictObject({}),
    handler: ({ name, data }, { consoles }) => {
      consoles.write(name, Buffer.from(data, "base64"));
      return {};
    },
  }),
  "GET /api/v1/nodes/:name/console/log": jsonRoute({
    summary: "Get the recorded output of a node's console",
    role: "admin",
    request: nameSchema,
    response: z.strictObject({ text: z.string() }),
    handler: ({ name }, { consoles }) => ({ text: consoles.log(name).toString() }),
  }),
} satisfies RouteTable;
