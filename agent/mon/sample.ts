import { isRecord } from "../local/client.ts";

/** What mon draws: the load of every member at one moment, as this machine's agent knows it. */
export type Sample = {
  /** Of the sample, by the clock of the machine that took it. */
  atMs: number;
  /** By number. */
  nodes: readonly NodeSample[];
};

export type NodeSample = {
  /** The node's number in the cluster; the head is 0. */
  id: number;
  name: string;
  role: "node" | "head";
  /** `quiet`: a member that has not been seen since this agent began. */
  state: "up" | "dead" | "quiet";
  /** Has not answered lately, and is asked after by way of others. */
  suspect: boolean;
  /** Takes jobs of other nodes: neither blocked nor drained. */
  takesGuests: boolean;
  drained: boolean;
  /** How long ago the node measured this. */
  ageMs: number;
  /** Tasks that want a processor. */
  runnable: number;
  cores: number;
  /** Of one core; 1 is the reference. */
  speed: number;
  memoryTotalMiB: number;
  memoryAvailableMiB: number;
  /** Pages go to the swap space or come from it. */
  swapping: boolean;
  /** Jobs of other nodes here, and of this node here. */
  jobsGuest: number;
  jobsOwn: number;
  freeSlots: number;
  /** Share of processor time in use, 0 to 1. */
  busy: number;
  /** Requests that the HTTP front end sends it. Absent: it is not a backend. */
  requestsPerSecond?: number;
};

/** A sample that is none; `message` says where. */
export class SampleError extends Error {}

/**
 * Reads the answer of the agent to `load`, or a line that `mon --json` wrote: `{atMs, members: [...]}`, a member with its LoadEntry's fields
 * beside its own (runnable and speed in hundredths), `ageMs` and `state`; what is not known of it is absent.
 * @throws SampleError
 */
export function decodeSample(value: unknown): Sample {
  if (!isRecord(value)) throw new SampleError("the sample is not a JSON object");
  const { atMs, members } = value;
  if (typeof atMs !== "number" || !Number.isFinite(atMs)) throw new SampleError("atMs is not a number");
  if (!Array.isArray(members)) throw new SampleError("members is not a list");
  const nodes = members.map((member: unknown, index) => decodeNode(member, index));
  const unlike = new Map(nodes.map((node) => [node.id, node]));
  return { atMs, nodes: [...unlike.values()].sort((a, b) => a.id - b.id) };
}

function decodeNode(value: unknown, index: number): NodeSample {
  const place = `members[${index}]`;
  if (!isRecord(value)) throw new SampleError(`${place} is not an object`);
  const { id, name } = value;
  if (typeof id !== "number" || !Number.isInteger(id) || id < 0 || id > 0xffff)
    throw new SampleError(`${place}.id is not a valid node number`);
  if (typeof name !== "string") throw new SampleError(`${place}.name is not a string`);
  const drained = value["drained"] === true || value["draining"] === true;
  const gone = value["dead"] === true || value["state"] === "dead" || value["state"] === "left";
  const heard = typeof value["ageMs"] === "number";
  const memoryTotalMiB = amount(value["memoryTotalMiB"]);
  return {
    id,
    name,
    role: value["role"] === "head" ? "head" : "node",
    state: gone ? "dead" : heard ? "up" : "quiet",
    suspect: value["state"] === "suspect",
    takesGuests: value["guests"] !== false && value["blocked"] !== true && !drained,
    drained,
    ageMs: amount(value["ageMs"]),
    runnable: amount(value["runnable"]) / 100,
    cores: Math.max(1, amount(value["cores"])),
    // 0: not measured yet.
    speed: Math.max(0.01, (amount(value["speed"]) || 100) / 100),
    memoryTotalMiB,
    memoryAvailableMiB: Math.min(memoryTotalMiB, amount(value["memoryAvailableMiB"])),
    swapping: value["swapping"] === true,
    jobsGuest: amount(value["jobsGuest"]),
    jobsOwn: amount(value["jobsOwn"]),
    freeSlots: amount(value["freeSlots"]),
    busy: Math.min(1, amount(value["cpuBusy"]) / 100),
    ...("requestsPerSecond" in value ? { requestsPerSecond: amount(value["requestsPerSecond"]) } : {}),
  };
}

/** MOSIX's load: 1 is a standard processor that one task keeps busy, so faster nodes and those with more cores show less. */
export function loadOf(node: NodeSample): number {
  return node.runnable / (node.cores * node.speed);
}

/** What is known of it may be no longer so. */
export function isStale(node: NodeSample, staleMs: number): boolean {
  return node.suspect || node.ageMs > staleMs;
}

/** Of a node's work, how much other nodes sent: 0 to 1. */
export function guestShare(node: NodeSample): number {
  const all = Math.max(node.runnable, node.jobsGuest + node.jobsOwn);
  return all === 0 ? 0 : node.jobsGuest / all;
}

/** What is not known, or cannot be, counts as nothing. */
function amount(value: unknown): number {
  return typeof value === "number" && value > 0 && value < 1e12 ? value : 0;
}
