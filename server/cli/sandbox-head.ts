import type { LabHead } from "../lab/head.ts";
import type { SimulatedHead } from "../simulate/simulate.ts";
import { HeadClient } from "./client.ts";

/** Connects to the private head of a lab or a simulation, which cannot import the API client themselves. */
export function sandboxHead(socket: string, signal: AbortSignal): LabHead & SimulatedHead {
  const head = new HeadClient(socket, signal);
  return {
    status: () => head.call("GET /api/status"),
    nodes: (range?: string) => head.call("GET /api/nodes", { range }),
    events: (range, limit) => head.call("GET /api/events", { range, limit }),
    addNodes: (request) => head.call("POST /api/nodes", request),
    apply: (request) => head.call("POST /api/cluster/apply", request),
    render: (name) => head.call("GET /api/render/:name", { name }),
    why: (subject) => head.call("GET /api/why/:subject", { subject }),
  };
}
