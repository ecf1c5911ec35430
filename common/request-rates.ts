import type { KnownLoad } from "./contract.ts";

/** From the head to its own agent: the requests per second of every backend node, by member ID. */
export type RequestRates = { requestRates: readonly (readonly [id: number, perSecond: number])[] };

/** The agent's response: what gossip knows of those nodes. */
export type BackendLoads = { backendLoads: readonly KnownLoad[] };
