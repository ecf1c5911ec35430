import { z } from "zod";
import { powerChanges, powerStates } from "../../model/power.ts";
import { nameSchema } from "../request-schemas.ts";
import { jsonRoute, type RouteTable } from "../route.ts";

const range = z.string().min(1).describe("The nodes, as a range such as `n[001-004],@gpu`.");

const powerSchema = z.strictObject({
  nodes: z
    .array(
      z.strictObject({
        name: z.string(),
        driver: z.string().exactOptional().describe("Absent if the node has no BMC."),
        state: z.enum(powerStates),
        changed: z.boolean(),
        error: z.string().exactOptional().describe("Why the request failed for this node."),
        hint: z.string().exactOptional(),
      }),
    )
    .readonly(),
});

const position = z.int().min(0);

export const powerRoutes = {
  "GET /api/v1/power": jsonRoute({
    summary: "Ask the BMCs of nodes for their power state",
    role: "viewer",
    request: z.strictObject({ range }),
    response: powerSchema,
    handler: (request, { power }) => power.status(request.range),
  }),
  "POST /api/v1/power": jsonRoute({
    summary: "Power nodes on or off, or power-cycle them",
    role: "operator",
    request: z.strictObject({
      range,
      action: z.enum(powerChanges),
      networkBoot: z.boolean().exactOptional().describe("Makes the next boot a network boot."),
      dryRun: z.boolean().exactOptional(),
    }),
    response: powerSchema,
    handler: (request, { power, author }) => power.change(request, author.user),
  }),
  "POST /api/v1/power/certificates": jsonRoute({
    summary: "Accept the current certificates of the nodes' Redfish services, and return the power states",
    role: "admin",
    request: z.strictObject({ range }),
    response: powerSchema,
    handler: (request, { power }) => power.status(request.range, true),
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
    response: z.strictObject({
      data: z.base64(),
      next: position.describe("The value of `after` for the next read."),
      ended: z.string().exactOptional().describe("Why the connection has ended, if it has."),
    }),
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
