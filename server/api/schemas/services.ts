import { z } from "zod";
import { backendStates, type ServiceResponse } from "../../model/http-service.ts";
import { schemaFor } from "../schema-for.ts";
import { number, optionalNumber, optionalText, text } from "./fields.ts";

const backendSchema = z.strictObject({
  node: text,
  address: text,
  state: z.enum(backendStates),
  weight: number,
  requestsPerSecond: number,
  connections: number,
  requests: number,
  batchLoad: optionalNumber,
  detail: optionalText,
});

export const serviceSchema = schemaFor<ServiceResponse>("Service")(
  z.strictObject({
    name: text,
    nodes: text,
    port: number,
    listen: text,
    check: optionalText,
    certificate: optionalText,
    key: optionalText,
    timeoutSeconds: optionalNumber,
    state: z.enum(["up", "degraded", "down", "stopped"]),
    problem: optionalText,
    requestsPerSecond: number,
    backends: z.array(backendSchema),
  }),
);
